package session

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// replayMessages and replayBytes bound one page of retained messages. A
	// read goes to every shard and waits for its quorum, so it must not be made
	// for each free place of a small Receive Maximum; and a page is one command
	// of the session's shard, which others wait behind.
	replayMessages, replayBytes = 256, 64 << 10
	// replayFirst is the first page, before the size of the messages is known.
	replayFirst = 16
	// replayCommand bounds a page for an inbox, of which one message may be larger: one command takes it, or refuses it, as a whole.
	replayCommand = 256 << 10
	// replayInflight is how much a client may have unacknowledged for its inbox to get
	// another page before the last one is acknowledged: a Receive Maximum may be 65,535.
	replayInflight = 256
	// copiesWait is how long a page may take from its commit until the pump has fetched all of it.
	copiesWait = time.Second
)

// replay sends the retained messages that match a subscription.
type replay struct {
	sub   command.Subscription
	after string // where it stands
	size  int    // average bytes of the messages so far
	// inbox says that the session's shard keeps where it stands: pages become
	// entries of the inbox. Else they are sent on this connection, and end with it.
	inbox bool
	held  bool // its subscription is being changed
	// What replays know of it.
	waits, open bool
	turn        uint64

	// horizon is where it ends in time: what is stored later arrives live.
	horizon Horizon
	// queued is from where on an earlier connection has left messages above QoS 0 to the inbox.
	queued Horizon
	// page is what was read and is not sent, or whose commit is not known.
	page  []command.Message
	next  string // where it stands behind page, "" at the end
	paged bool   // page and next are set
	at    int64  // when page was read, ns of Server.now

	reading  bool     // a page is being read
	overtook []string // topics of which a newer message came live meanwhile
	since    uint64   // what the inbox had when the page was read, see ReplayPage
	refused  int      // how often the inbox had something newer than the page
	unknown  bool     // the page was offered, and the inbox may have taken it
}

// nextReplayLocked returns the replay whose turn it is, nil for none. What
// comes from the inbox waits until the inbox has nothing else to be fetched, so
// that no more than a page is ever queued there; the others take turns with it.
func (c *Conn) nextReplayLocked(turn int, inbox bool) *replay {
	if c.replays == nil {
		return nil
	}
	if r := c.replays.first(replayPaged); r != nil {
		return r // read already: what is fetched before the rest of it is sent, or offered again, would be newer, and perhaps gone by then
	}
	var next *replay
	if !inbox && (c.copies == nil || !c.copies.clamped) && (c.win.Len() < replayInflight || c.copiesAckedLocked()) {
		next = c.replays.first(replayToInbox)
	}
	if !inbox || turn%2 == 0 {
		if r := c.replays.first(replayHere); r != nil && (next == nil || r.turn < next.turn) {
			next = r
		}
	}
	return next
}

// pumpReplays brings the replays that the pump has taken forward, each by up to a page.
func (c *Conn) pumpReplays() error {
	defer c.replayed()
	c.mu.Lock()
	group := c.replays.busy
	read, inbox := !group[0].paged, group[0].inbox
	if read || inbox {
		c.queueSent = 0 // the cluster may take its time; the page is kept, so that it needs no place to wait for it
		c.sendQueueLocked()
	}
	if read && inbox {
		c.copies = nil // all of them are sent: else others would have their turn
	}
	c.mu.Unlock()
	if read {
		if err := c.together(group, func(r *replay) error { return c.readReplay(c.ctx, r) }); err != nil {
			return err
		}
		c.mu.Lock()
		c.replays.widen(group)
		c.mu.Unlock()
	}
	if inbox {
		return c.together(group, c.replayToInbox)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range group {
		if !c.replayHereLocked(r) {
			break
		}
	}
	return nil
}

// together calls fn for each replay at the same time, so that they share what they wait for: the rounds of a
// quorum, and a commit.
func (c *Conn) together(group []*replay, fn func(*replay) error) error {
	if len(group) == 1 {
		return fn(group[0])
	}
	errs := make([]error, len(group))
	var wg sync.WaitGroup
	for i, r := range group {
		wg.Go(func() {
			defer c.guard("pump")
			errs[i] = fn(r)
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// rereads is how often a page is read again because newer messages came live.
const rereads = 3

// readReplay reads the next page of a replay. A message of which a newer one came live meanwhile is not sent behind
// that: the page is read again, so that the client gets the newer one as the retained message that it asked for. If it
// lies behind the horizon, or the topic changes faster than it can be read, the live one is all that the client gets.
func (c *Conn) readReplay(ctx context.Context, r *replay) error {
	for again := rereads; ; again-- {
		c.mu.Lock()
		q := RetainedQuery{Tenant: c.ident.Tenant, Filter: r.sub.Filter, After: r.after, Limit: r.limit(), Horizon: r.horizon, Queued: r.queued}
		r.reading, r.overtook, r.since = true, nil, max(c.cursor, 1)
		if c.replays != nil {
			c.replays.openLocked(r)
		}
		c.mu.Unlock()
		page, err := c.srv.be.Retained.Retained(ctx, q)
		if stale := c.pageRead(r, &page, err, again > 0); !stale {
			return err
		}
	}
}

// pageRead takes a page for a replay; it is refused, if it may be, when it is stale.
func (c *Conn) pageRead(r *replay, page *RetainedPage, err error, refuse bool) (stale bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.reading = false
	if err != nil {
		return false
	}
	older := func(m command.Message) bool { return slices.Contains(r.overtook, string(m.Topic)) }
	if len(r.overtook) > 0 && slices.ContainsFunc(page.Msgs, older) {
		if refuse {
			return true
		}
		page.Msgs = slices.DeleteFunc(page.Msgs, older)
	}
	r.page, r.next, r.paged, r.at, r.horizon = c.wanted(r, page.Msgs), page.Next, true, c.srv.now(), page.Horizon
	if !r.inbox {
		return false
	}
	r.cut()
	for i := range r.page {
		if !r.sentHere(&r.page[i]) {
			c.addCopyLocked(r, r.page[i])
		}
	}
	return false
}

// cut leaves of a page what one command takes.
func (r *replay) cut() {
	size := 0
	for i := range r.page {
		m := &r.page[i]
		size += len(m.Topic) + m.PayloadSize() + len(m.Props) + len(m.Publisher) + 64
		if i > 0 && size > replayCommand {
			r.page, r.next = r.page[:i], string(r.page[i-1].Topic)
			return
		}
	}
}

// limit is how many messages the next page may hold.
func (r *replay) limit() int {
	if r.size == 0 {
		return replayFirst
	}
	return min(max(1, replayBytes/r.size), replayMessages)
}

// wanted leaves out what the client must not get, and learns the size of the rest.
func (c *Conn) wanted(r *replay, msgs []command.Message) []command.Message {
	sum := 0
	for i := range msgs {
		sum += len(msgs[i].Topic) + msgs[i].PayloadSize() + len(msgs[i].Props) + 16
	}
	if len(msgs) > 0 {
		r.size = sum / len(msgs)
	}
	return slices.DeleteFunc(msgs, func(m command.Message) bool {
		if r.sub.NoLocal && m.Publisher == c.ident.ClientID {
			return true
		}
		// A disabled user keeps the page for later. The rights are asked again before anything is sent.
		if rights := c.srv.rights.Load(); c.withheldBy(rights, m.Topic) && rights.bar(&c.ident) == NoBar {
			c.dropMessage(dropDenied, &m)
			return true
		}
		return false
	})
}

// replayToInbox lets the session's shard take a page. If the outcome is not
// known, the same page is offered again: the shard takes it once. If the inbox has
// something newer than the page, the pump fetches that and then reads the page again. A page for which the disk
// has no space is read again, too, so that the inbox is delivered meanwhile.
func (c *Conn) replayToInbox(r *replay) error {
	p := c.pageToOffer(r)
	err := c.srv.be.Inbox.Replay(c.ctx, c.ref, p)
	c.mu.Lock()
	defer c.mu.Unlock()
	noSpace := errors.Is(err, ErrNoSpace) && !r.unknown
	if r.unknown = err != nil && !noSpace && !errors.Is(err, ErrOvertaken); r.unknown {
		return err
	}
	if c.cause.kind != 0 {
		return nil
	}
	if err != nil {
		c.forgetCopiesLocked(r, func(*command.Message) bool { return true })
		if noSpace {
			r.paged, r.page = false, nil
			if d := c.meta.device; d.waking() {
				d.wake.limit = d.wake.end // the client cannot stay awake until there is space; a later wake replays
			}
			return err
		}
		r.refused, r.paged, r.page, c.due = r.refused+1, false, nil, true
		return nil
	}
	r.refused, c.copiedAt = 0, c.srv.now()
	c.due = c.due || len(p.Msgs) > 0
	going := c.replays.goesOn(r) // else unsubscribed meanwhile
	for i := range r.page {
		if going && r.sentHere(&r.page[i]) {
			c.sendRetainedLocked(r, &r.page[i])
		}
	}
	r.page = nil
	c.pagedLocked(r)
	c.flushLocked()
	return nil
}

// pageToOffer returns what the inbox is to take of a page, and stops waiting for what has expired.
func (c *Conn) pageToOffer(r *replay) ReplayPage {
	c.mu.Lock()
	defer c.mu.Unlock() // also in a panic: guard needs the lock to close the connection
	p := ReplayPage{Filter: r.sub.Filter, After: r.after, Next: r.next, Last: r.next == "", Since: r.since, Leave: r.refused >= rereads}
	for _, m := range r.page {
		if !r.sentHere(&m) && c.fresh(r, &m) {
			p.Msgs = append(p.Msgs, m)
		}
	}
	c.forgetCopiesLocked(r, func(m *command.Message) bool { left := *m; return !c.fresh(r, &left) })
	return p
}

// sentHere tells whether a message goes out on the connection: no inbox keeps what has QoS 0 in effect.
func (r *replay) sentHere(m *command.Message) bool { return !r.inbox || min(m.QoS, r.sub.QoS) == 0 }

// fresh takes the time since the read from what remains of a message's expiry,
// and reports whether anything does.
func (c *Conn) fresh(r *replay, m *command.Message) (ok bool) {
	if !m.HasExpiry {
		return true
	}
	m.Expiry, ok = remaining(m.Expiry, time.Duration(c.srv.now()-r.at))
	return ok
}

// replayHereLocked sends what there is room for; false if that is not all.
func (c *Conn) replayHereLocked(r *replay) bool {
	if c.cause.kind != 0 || !c.replays.goesOn(r) {
		return true // unsubscribed or replaced meanwhile
	}
	for len(r.page) > 0 {
		if c.outboxSpaceLocked() <= 0 {
			c.flushLocked()
			return false
		}
		if !c.sendRetainedLocked(r, &r.page[0]) {
			// It goes on when there is room; with room in the quota it is the
			// packet ids that are missing.
			c.spanned = c.win.Free() > 0
			c.flushLocked()
			return false
		}
		r.page = r.page[1:]
	}
	c.pagedLocked(r)
	c.flushLocked()
	return true
}

// pagedLocked moves a replay behind its page.
func (c *Conn) pagedLocked(r *replay) {
	r.paged, r.after = false, r.next
	if r.next == "" && c.replays.goesOn(r) {
		c.dropReplayLocked(r.sub.Filter)
	}
}

// sendRetainedLocked sends one retained message; false if there is no room.
func (c *Conn) sendRetainedLocked(r *replay, m *command.Message) bool {
	left := *m
	if !c.fresh(r, &left) {
		c.dropMessage(dropExpired, m)
		return true
	}
	if c.withheld(m.Topic) {
		c.dropMessage(dropDenied, m)
		return true
	}
	p := mqtt.Publish{
		QoS: min(m.QoS, r.sub.QoS), Retain: true, Topic: m.Topic, Payload: m.Payload, Props: m.Props, Content: m.Content, ContentSize: int(m.Body.Size),
		HasExpiry: m.HasExpiry, Expiry: left.Expiry,
	}
	if r.sub.ID != 0 {
		p.SubscriptionIDs = []uint32{r.sub.ID}
	}
	switch c.recordSendLocked(c.sendLocalLocked(&p), &p, m) {
	case sendFull:
		return false
	case sendOK:
		c.srv.m.pubDelivered[p.QoS].Inc()
		c.spanSentLocked(m, &p)
		c.srv.m.sent[mqtt.TypePublish].Inc()
	}
	return true
}

// holdReplays keeps the pump from the replays of subscriptions that are about to
// be replaced, and waits for what it is doing: a page of the old subscription
// must not arrive behind the new one.
func (c *Conn) holdReplays(subs []command.Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribing = true
	if c.replays == nil {
		return
	}
	changed := make(map[string]bool, len(subs))
	for i := range subs {
		changed[subs[i].Filter] = true
		if r := c.replays.find(subs[i].Filter); r != nil {
			r.held = true
		}
	}
	if c.quiet == nil {
		c.quiet = sync.NewCond(&c.mu)
	}
	has := func(r *replay) bool { return changed[r.sub.Filter] }
	for c.replays != nil && slices.ContainsFunc(c.replays.busy, has) && c.cause.kind == 0 { // also one whose subscription has ended
		c.quiet.Wait()
	}
}

// subscribed adds the replays of new subscriptions and returns them, still held. It also returns the replays that
// continue with QoS 2, because they may have begun with QoS 1, which stores no horizon.
func (c *Conn) subscribed(subs []command.Subscription, granted []Granted) (fresh []*replay) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribing = false
	for i := range subs {
		s, g := &subs[i], &granted[i]
		if old := c.replays.find(s.Filter); old != nil {
			if g.Code <= 2 {
				old.sub = *s
			}
			if old.inbox && g.Code == 2 && !g.Replay && !c.wantsRetained(s, g) {
				fresh = append(fresh, old)
				continue
			}
			old.held = false
			c.replays.enqueue(old)
		}
		if !g.Replay && !c.wantsRetained(s, g) {
			continue
		}
		r := &replay{sub: *s, inbox: g.Replay, held: true}
		c.addReplayLocked(r)
		fresh = append(fresh, r)
	}
	return fresh
}

// The pause between two attempts of insist starts short, because a leadership transfer takes milliseconds. It
// grows so that many waiting clients do not overload the healthy shards.
const minInsistPause, maxInsistPause = 10 * time.Millisecond, 200 * time.Millisecond

// insist calls fn until it succeeds or ctx ends: a shard may have no leader for a moment.
func insist(ctx context.Context, fn func() error) error {
	for pause := minInsistPause; ; pause = min(pause+pause/4, maxInsistPause) {
		err := fn()
		if err == nil {
			return nil
		}
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return err
		}
	}
}

// queuedLocked is from where on messages above QoS 0 have reached the inbox by each subscription whose replay
// the session's shard remembers. They would come again as retained messages on the next connection. nil if
// that is not known of all: of a SUBSCRIBE whose outcome is unknown, the shard may remember some that began
// behind the others.
func (c *Conn) queuedLocked() Horizon {
	if c.replays == nil || c.subscribing {
		return nil
	}
	all := make(Horizon)
	for _, r := range c.replays.of {
		from := r.queued
		if from == nil {
			from = r.horizon
		}
		if r.inbox && from == nil {
			return nil
		}
		for shard, id := range from {
			if r.inbox {
				all[shard] = max(all[shard], id)
			}
		}
	}
	return all
}

// releaseReplays lets the pump have them.
func (c *Conn) releaseReplays(fresh []*replay) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range fresh {
		r.held = false
		if c.replays != nil {
			c.replays.enqueue(r)
		}
	}
	c.wantPumpLocked()
}

// wantsRetained reports whether a subscription asks for retained messages.
// v5:MQTT-3.3.1-9, v5:MQTT-3.3.1-10, v5:MQTT-3.3.1-11
func (c *Conn) wantsRetained(s *command.Subscription, g *Granted) bool {
	return c.lim.RetainAvailable && g.Code <= 2 && !isShare(s.Filter) && // v5:MQTT-4.8.2: none for shares
		(s.RetainHandling == 0 || s.RetainHandling == 1 && !g.Existed)
}
