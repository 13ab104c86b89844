package session

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/filterset"
)

// firstPageTimeout is how long a SUBACK waits for a page of retained messages. After that it waits only for
// the horizon, which is cheaper to read.
const firstPageTimeout = time.Second

// beginReplays gives new replays their horizon. Their subscriptions are in effect, so every later message
// arrives live (I14). The SUBACK is not sent yet, so a message that is published in response to it arrives only
// live, with RETAIN 0 (I2, v5:MQTT-3.3.1-12, v311:MQTT-3.3.1-9). If there is no horizon in time, beginReplays
// closes the connection and returns false.
func (sc *scheduler) beginReplays(fresh []*replay) bool {
	if len(fresh) == 0 {
		return true
	}
	limit, failOpen := sc.cfg.SubscribeTimeout, planted("suback-before-horizon")
	if failOpen {
		limit = time.Second
	}
	ctx, cancel := context.WithTimeout(sc.life.ctx, limit)
	defer cancel()
	if len(fresh) == 1 && sc.readFirstPage(ctx, fresh[0]) {
		return true
	}
	err := sc.readHorizon(ctx, fresh)
	if err == nil && !failOpen {
		err = sc.storeHorizon(ctx, fresh)
	}
	if err != nil && !failOpen {
		sc.life.close(causeOfError(err, "the retained messages for a SUBSCRIBE are unavailable"))
		return false
	}
	sc.endEmptyReplays(fresh)
	return true
}

// readFirstPage tries to get the horizon together with the first page, which saves a round trip. A connection
// with an inbox cannot do that, because its pump would send newer messages before the page.
func (sc *scheduler) readFirstPage(ctx context.Context, r *replay) bool {
	sc.mu.Lock()
	pulls := sc.inbox.exists
	sc.mu.Unlock()
	if pulls || sc.memory.scarce() { // the SUBACK must not wait for memory
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, firstPageTimeout)
	defer cancel()
	return sc.readReplay(ctx, r, false) == nil
}

// readHorizon retries until the replays have their horizon, or ctx ends.
func (sc *scheduler) readHorizon(ctx context.Context, fresh []*replay) error {
	resumed := sc.resumedWithoutHorizon(fresh)
	filters := make([]string, len(fresh)+len(resumed))
	for i, r := range slices.Concat(fresh, resumed) {
		filters[i] = r.sub.Filter
	}
	return insist(ctx, func() error {
		horizon, mayMatch, err := sc.be.Retained.Probe(ctx, sc.params.ident.Tenant, filters)
		if err != nil {
			return err
		}
		sc.mu.Lock()
		defer sc.mu.Unlock()
		for i, r := range fresh {
			if r.horizon == nil { // a replay that continues keeps its horizon
				r.horizon, r.empty = horizon, !mayMatch[i] && r.after == ""
			}
		}
		for _, r := range resumed {
			r.queued = horizon
		}
		return nil
	})
}

// resumedWithoutHorizon returns the resumed replays that have no horizon yet, if a new replay has QoS 2. The
// horizon that is then stored applies to them too, so it must cover their filters.
func (sc *scheduler) resumedWithoutHorizon(fresh []*replay) (resumed []*replay) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.retained.replays == nil || !slices.ContainsFunc(fresh, func(r *replay) bool { return r.inbox && r.sub.QoS == 2 }) {
		return nil
	}
	for _, r := range sc.retained.replays.of {
		if r.inbox && !r.held && r.queued == nil && r.horizon == nil { // the new replays are still held
			resumed = append(resumed, r)
		}
	}
	return resumed
}

// storeHorizon commits the horizon if a QoS 2 replay can outlive this connection. After a takeover or a node
// failure, the next connection would otherwise replay messages that the inbox has received live (I2). QoS 1
// permits that duplicate, and saves the commit.
func (sc *scheduler) storeHorizon(ctx context.Context, fresh []*replay) error {
	if !slices.ContainsFunc(fresh, func(r *replay) bool { return r.inbox }) {
		return nil
	}
	if horizon := sc.qos2Horizon(); len(horizon) > 0 {
		return sc.be.Inbox.StoreHorizon(ctx, sc.params.ref, horizon)
	}
	return nil
}

// qos2Horizon returns the horizon of the replays that the shard tracks, or nil if none of them has QoS 2.
func (sc *scheduler) qos2Horizon() Horizon {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.retained.replays == nil {
		return nil
	}
	for _, r := range sc.retained.replays.of {
		if r.inbox && r.sub.QoS == 2 {
			return sc.queuedHorizonLocked()
		}
	}
	return nil
}

// holdReplays pauses the replays of subscriptions that are about to be replaced, and waits for their current pages,
// which must not arrive after the new subscription.
func (sc *scheduler) holdReplays(subs []command.Subscription) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.subscribing = true
	if sc.retained.replays == nil {
		return
	}
	changed := make(map[string]bool, len(subs))
	for i := range subs {
		changed[subs[i].Filter] = true
		if r := sc.retained.replays.find(subs[i].Filter); r != nil {
			r.held = true
		}
	}
	has := func(r *replay) bool { return changed[r.sub.Filter] }
	sc.life.waitLocked(func() bool { // also for a replay whose subscription has ended
		return sc.retained.replays != nil && slices.ContainsFunc(sc.retained.replays.busy, has) && !sc.life.isClosing()
	})
}

// subscribed adds the replays of new subscriptions and returns them, still held. It also returns the replays that
// continue with QoS 2, because they may have begun with QoS 1, which stores no horizon.
func (sc *scheduler) subscribed(subs []command.Subscription, granted []Granted) (fresh []*replay) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.subscribing = false
	sc.keptAfterSubscribeLocked(subs, granted)
	for i := range subs {
		s, g := &subs[i], &granted[i]
		if old := sc.retained.replays.find(s.Filter); old != nil {
			if g.Code <= 2 {
				old.sub = *s
			}
			if old.inbox && g.Code == 2 && !g.Replay && !sc.params.wantsRetained(s, g) {
				fresh = append(fresh, old)
				continue
			}
			old.held = false
			sc.retained.replays.enqueue(old)
		}
		if !g.Replay && !sc.params.wantsRetained(s, g) {
			continue
		}
		r := &replay{sub: *s, inbox: g.Replay, qos0: sc.replaysQoS0(), held: true, first: !g.Existed, awaitsBacklog: sc.params.durable}
		sc.retained.add(r)
		fresh = append(fresh, r)
	}
	return fresh
}

// resumeReplaysLocked continues the replays of an earlier connection, for the filters that are still allowed.
func (sc *scheduler) resumeReplaysLocked(at *Attached, allowed *filterset.Set) {
	for i := range at.Replays {
		if r := &at.Replays[i]; allowed.Has(r.Sub.Filter) {
			queued, ok := at.QueuedByFilter[r.Sub.Filter]
			if !ok {
				queued = at.Queued
			}
			sc.retained.add(&replay{sub: r.Sub, after: r.After, inbox: true, qos0: sc.replaysQoS0(), queued: queued})
		}
	}
}

// unsubscribed ends the replays of filters.
func (sc *scheduler) unsubscribed(filters []string) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, f := range filters {
		sc.retained.remove(f)
		sc.streams.remove(f)
	}
	if sc.streams != nil {
		sc.startReadsLocked() // in place of the pages that were removed
	}
}

// releaseReplays passes held replays to the pump, and starts new stream readers.
func (sc *scheduler) releaseReplays(fresh []*replay) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, r := range fresh {
		r.held = false
		if r.paged && !r.inbox && len(r.page) == 0 { // it need not start the pump
			sc.retained.advance(r)
		}
		if sc.retained.replays != nil {
			sc.retained.replays.enqueue(r)
		}
	}
	sc.refetchForReplaysLocked()
	sc.startStreamsLocked()
	sc.wantPumpLocked()
}

// wantsRetained reports whether a subscription asks for retained messages.
// v5:MQTT-3.3.1-9, v5:MQTT-3.3.1-10, v5:MQTT-3.3.1-11
func (cp *connParams) wantsRetained(s *command.Subscription, g *Granted) bool {
	return cp.lim.RetainAvailable && g.Code <= 2 && !g.NoRetained && !isShare(s.Filter) && // v5:MQTT-4.8.2: none for shares
		(s.RetainHandling == 0 || s.RetainHandling == 1 && !g.Existed)
}

// queuedHorizonLocked returns DisconnectInfo.Queued. It is nil while the outcome of a SUBSCRIBE is unknown, because the
// shard may then track replays that began later than the others.
func (sc *scheduler) queuedHorizonLocked() Horizon {
	rs := &sc.retained
	if rs.replays == nil || sc.subscribing {
		return nil
	}
	all := make(Horizon)
	for _, r := range rs.replays.of {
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
