package partial

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func persistent(info *state.SessionInfo) bool { return info.Durable && info.ExpiryS != 0 }

func (r *run) sessionSource(shard uint32) string { return r.source("sessions", shard, r.Label) }

func (r *run) restoreSessions(ctx context.Context, s *shard) error {
	b := &batch{run: r, from: r.sessionSource(s.ID())}
	err := r.eachSession(s, func(number uint32, info *state.SessionInfo) error {
		label := fmt.Sprintf("session %.200q", info.Key.ClientID)
		if info.HasWill || info.SN != nil && info.SN.KeptWill {
			r.leave(Wills, Skipped, 1, "the will of %s is neither kept nor published", label)
		}
		if info.SN != nil {
			r.leave(SNStates, Skipped, 1, "the topic IDs and the sleep of %s", label)
		}
		if r.archive.Header.FeatureLevel < cluster.FeatureGuarantees { // later shards originate such a message at once
			r.leave(InFlight, Skipped, info.Inbound, "%d messages for which %s had not sent the PUBREL", info.Inbound, label)
		}
		if why := r.barred(info); why != "" {
			r.leave(Sessions, Skipped, 1, "%s: %s", label, why)
			r.count(Subscriptions, Skipped, info.Subscriptions)
			r.count(SessionMessages, Skipped, int(info.InboxMessages))
			return nil
		}
		w := sessionWriter{batch: b, shard: s, label: label, number: number}
		return w.write(ctx, info)
	})
	if err != nil {
		return err
	}
	return b.flush(ctx)
}

// barred returns why a session is not restored, or "".
func (r *run) barred(info *state.SessionInfo) string {
	switch {
	case !persistent(info):
		return "it ends with its connection"
	case r.lostUser(info.Username):
		return "its user was removed"
	}
	return ""
}

func (r *run) lostUser(name string) bool {
	u := r.archive.roster.User(r.tenant.ID, name)
	return u != nil && (u.Removing || !r.NewTenant && !r.hasUser[u.Name])
}

// sessionWriter sends a session in as many requests as its queue needs.
type sessionWriter struct {
	*batch
	shard  *shard
	label  string
	number uint32
	// part is the next entry, and size its size.
	part *view.ImportSession
	size int
	// outcome is empty until the first part has one.
	outcome Outcome
}

func (w *sessionWriter) write(ctx context.Context, info *state.SessionInfo) error {
	weak, weakBytes := w.shard.WeakEntries(info.Key)
	head := view.ImportSession{
		ClientID: info.Key.ClientID, Username: info.Username, ExpiryS: info.ExpiryS,
		TotalMessages: info.InboxMessages - weak, TotalBytes: info.InboxBytes - weakBytes,
	}
	if info.ExpiresAt != 0 { // the time since the backup does not count, because the client could not connect
		head.RemainingS = wholeSeconds(max(1, info.ExpiresAt-w.shard.clock))
	}
	w.part, w.size = new(head), itemBytes+len(head.ClientID)+len(head.Username)
	w.addSubscriptions(info.Key)
	head.Continues = true
	ref := command.SessionRef{SessionKey: info.Key, Epoch: info.Epoch}
	for cursor, number, more := uint64(0), uint32(0), info.InboxMessages > 0; more; {
		page, err := w.shard.Peek(ref, cursor, pageMessages, pageBytes)
		for i := 0; i < len(page.Deliveries) && err == nil; i++ {
			number++
			err = w.addMessage(ctx, &page.Deliveries[i], number, &head)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", w.label, err)
		}
		cursor, more = page.Next, page.More
	}
	return w.endPart(ctx)
}

func (w *sessionWriter) addSubscriptions(key command.SessionKey) {
	subs, _ := w.shard.Subscriptions(key)
	for _, u := range subs {
		w.size += itemBytes + len(u.Filter) + len(u.Cursor)
		sub := view.NewSubscription{
			Filter: u.Filter, QoS: u.QoS, NoLocal: u.NoLocal, RetainAsPublished: u.RetainAsPublished, RetainHandling: u.RetainHandling,
			SubscriptionID: u.ID,
		}
		if q := w.queues[u.Filter]; q != nil && q.parts[0] != nil {
			sub.Share = &view.ShareOptions{Partitions: int(q.parts[0].Partition.Count), Identify: u.Terms.Identify, IdentifyUser: u.Terms.Username}
			if _, awaited := w.joined[u.Filter]; awaited {
				sub.Share.KeepS = &q.parts[0].KeepS
			}
		}
		if !router.IsStream(u.Filter) {
			w.part.Subscriptions = append(w.part.Subscriptions, sub)
		} else if u.Cursor == "" {
			w.leave(Subscriptions, Skipped, 1, "%s, subscription %.200q: it is older than streams", w.label, u.Filter)
		} else {
			w.part.Readers = append(w.part.Readers, view.ImportReader{NewSubscription: sub, Cursor: w.moveCursor(u.Filter, u.Cursor)})
		}
	}
	if len(w.shard.Replays(key)) > 0 {
		w.warn("subscriptions that were still waiting for retained messages get them only when their clients subscribe again")
	}
}

// addMessage queues a message as one that was never sent, because the client has used its packet IDs since the backup.
func (w *sessionWriter) addMessage(ctx context.Context, d *state.Delivery, number uint32, head *view.ImportSession) error {
	switch shared, _ := router.CutPartition(d.Share); {
	case d.State == state.Received:
		w.leave(SessionMessages, Skipped, 1, "%s had already received a message with QoS 2", w.label)
		return nil
	case d.Weak: // an imported message counts against the limits of the queue, where it could displace an acknowledged one
		w.leave(SessionMessages, Skipped, 1, "%s: the QoS 0 message to %.200q waited only for its connection", w.label, d.Msg.Topic)
		return nil
	case w.queues[shared] != nil:
		return nil // the queue has the original, and counts it
	case tooLarge(&d.Msg):
		w.refuseTooLarge(SessionMessages, w.label, &d.Msg)
		return nil
	}
	m, err := w.shard.convert(&d.Msg)
	if err != nil {
		return err
	}
	if w.age(w.shard, m, d.ExpiresAt) {
		w.leave(SessionMessages, Expired, 1, "%s: the message to %.200q", w.label, m.Topic)
		return nil
	}
	if m.Number, m.QoS, m.Retain = number, d.QoS, d.Retain; len(d.SubIDs) > 0 {
		m.SubscriptionID = d.SubIDs[0]
	}
	if len(d.SubIDs) > 1 {
		w.warn("a queued message that matched several subscriptions keeps only its lowest Subscription Identifier")
	}
	if w.size+sizeOf(m) > requestBytes {
		w.part.More = true
		if err := w.endPart(ctx); err != nil {
			return err
		}
		if err := w.flush(ctx); err != nil { // the parts have one number, so no request may have two
			return err
		}
		w.part, w.size = new(*head), 0
	}
	w.part.Messages, w.size = append(w.part.Messages, *m), w.size+sizeOf(m)
	return nil
}

func (w *sessionWriter) endPart(ctx context.Context) error {
	subs, messages, joins := len(w.part.Subscriptions)+len(w.part.Readers), len(w.part.Messages), w.part.Subscriptions
	if w.outcome != "" && !w.outcome.exists() {
		w.count(SessionMessages, w.outcome, messages)
		return nil
	}
	return w.batch.add(ctx, view.ImportEntry{Number: w.number, Session: w.part}, w.size, func(res *view.ImportResult) {
		if w.outcome == "" {
			if w.outcome = w.settle(Sessions, res, "%s", w.label); w.outcome.exists() {
				w.noteJoins(joins)
			}
		} else {
			w.noteProblems(res, "%s", w.label)
		}
		divide := func(kind Kind, all, added, refused int) {
			if o := outcomeOf(res); !o.exists() {
				w.count(kind, o, all)
				return
			}
			refused = min(refused, all-added)
			w.count(kind, Restored, added)
			w.count(kind, Refused, refused)
			w.count(kind, Repeated, all-added-refused)
		}
		divide(Subscriptions, subs, res.Subscriptions, res.RefusedSubscriptions)
		divide(SessionMessages, messages, res.Messages, res.RefusedMessages)
	})
}
