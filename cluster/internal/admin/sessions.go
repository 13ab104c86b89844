package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// sessionQuery asks a shard for sessions: a page of them, or one.
type sessionQuery struct {
	Tenant string `json:"tenant,omitempty"`
	Shard  uint32 `json:"shard"`
	After  string `json:"after,omitempty"`
	Limit  int    `json:"limit,omitempty"`
	// Subs adds the subscriptions of each.
	Subs bool `json:"subs,omitempty"`
	// ID asks for one session with its details, and up to Inbox of its messages.
	ID    string `json:"id,omitempty"`
	Inbox int    `json:"inbox,omitempty"`
	// Stale reads what the replica has, without asking for a majority.
	Stale bool `json:"stale,omitempty"`
}

// sessionPage is the answer to a sessionQuery.
type sessionPage struct {
	Items []view.Session        `json:"items"`
	Subs  [][]view.Subscription `json:"subs,omitempty"`
	Inbox []report.Message      `json:"inbox,omitempty"`
	More  bool                  `json:"more"`
}

// sessionPageMax bounds a page that another node answers.
const sessionPageMax = 1000

// sessionsOf answers a query, and waits through a split. A query with an ID goes to the shard of that session.
func (ad *Admin) sessionsOf(ctx context.Context, q sessionQuery) (page *sessionPage, err error) {
	q.Tenant = view.TenantOf(ctx)
	err = ad.groups.Read(ctx, func(routing *group.Routing) (err error) {
		if q.ID != "" || q.Shard == 0 {
			q.Shard = routing.SessionShard(sessionKey(q.Tenant, q.ID))
		}
		page, err = ad.askSessions(ctx, routing, &q)
		return err
	})
	return page, err
}

// askSessions asks the local replica of a shard, or else its leader.
func (ad *Admin) askSessions(ctx context.Context, routing *group.Routing, q *sessionQuery) (page *sessionPage, err error) {
	here, err := routing.Local(q.Shard, func(r *group.Replica) (err error) {
		page, err = ad.localSessions(ctx, r, q)
		return err
	})
	if here {
		return page, err
	}
	node := ad.groups.LeaderOf(q.Shard)
	if node == "" || node == ad.NodeID {
		return nil, fmt.Errorf("%w: shard %d", local.ErrNoLeader, q.Shard)
	}
	raw, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	if raw, err = routing.Ask(ctx, node, q.Shard, wire.AskSessions, raw); err != nil {
		ad.groups.Hint(q.Shard, "")
		return nil, fmt.Errorf("shard %d: %w: request to %s: %w", q.Shard, local.ErrNoLeader, node, err)
	}
	return ask.Decode[sessionPage](raw)
}

func (ad *Admin) answerSessions(ctx context.Context, body []byte) ([]byte, error) {
	var q sessionQuery
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, wire.ErrMalformed
	}
	r := ad.groups.ServingReplica(q.Shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	q.Limit, q.Inbox = min(q.Limit, sessionPageMax), min(q.Inbox, sessionPageMax)
	page, err := ad.localSessions(ctx, r, &q)
	if err != nil {
		return nil, err
	}
	if q.ID != "" {
		return json.Marshal(page)
	}
	return ad.encodeList(ctx, page)
}

// A healthy cluster moves its leaders, too. A read asks again for this long, and so often.
const handOverWait, handOverPause = time.Second, 10 * time.Millisecond

// readIndex returns the read index of a shard, and outlasts a hand-over of its leadership.
func (ad *Admin) readIndex(ctx context.Context, shard uint32) (uint64, error) {
	for began := time.Now(); ; {
		index, err := ad.groups.ReadIndex(ctx, shard)
		if err == nil || time.Since(began) > handOverWait || local.Sleep(ctx, handOverPause) != nil {
			return index, err
		}
	}
}

// awaitRead waits until a read of the replica is linearizable, unless a stale read is enough.
func (ad *Admin) awaitRead(ctx context.Context, r *group.Replica, stale bool) error {
	if stale {
		return nil
	}
	index, err := ad.readIndex(ctx, r.ID)
	if err == nil {
		err = r.Group.WaitApplied(ctx, index)
	}
	if err != nil {
		return fmt.Errorf("%w: shard %d: %w", local.ErrNoLeader, r.ID, err)
	}
	return nil
}

func (ad *Admin) localSessions(ctx context.Context, r *group.Replica, q *sessionQuery) (*sessionPage, error) {
	if err := ad.awaitRead(ctx, r, q.Stale); err != nil {
		return nil, err
	}
	if q.ID == "" || q.Inbox > 0 {
		done, err := ad.lists.take(ctx)
		if err != nil {
			return nil, err
		}
		defer done()
	}
	page := new(sessionPage)
	if q.ID != "" {
		info, ok := r.State.Session(sessionKey(q.Tenant, q.ID))
		if !ok {
			return page, nil
		}
		one := report.Session(r.ID, &info)
		one.AwaitingPubrel, one.OldestMessageAt, one.Will = info.AwaitingRelease, report.Time(info.OldestAt), report.Will(info.Will)
		one.Inflight = report.Inflight(r.State, &info)
		countDropped(&one, "inbox_full", info.Dropped.InboxFull)
		countDropped(&one, "expired", info.Dropped.Expired)
		page.Items = []view.Session{one}
		if q.Inbox > 0 {
			inbox, err := report.Inbox(r.State, &info, q.Inbox)
			if err != nil {
				return nil, err
			}
			page.Inbox = inbox
		}
	} else {
		infos, more := r.State.Sessions(sessionKey(q.Tenant, q.After), q.Limit)
		page.More = more
		for i := range infos {
			if infos[i].Key.Tenant != q.Tenant {
				page.More = false
				break
			}
			page.Items = append(page.Items, report.Session(r.ID, &infos[i]))
			if !q.Subs { // a list of subscriptions does not show it
				page.Items[i].Inflight = report.Inflight(r.State, &infos[i])
			}
		}
	}
	for i := range page.Items {
		if q.Subs {
			page.Subs = append(page.Subs, report.Subscriptions(r.State, q.Tenant, page.Items[i].ClientID))
		}
	}
	page.date(r, ad.Now())
	return page, nil
}

// date turns the times of the group, which the machine gives, into dates.
func (p *sessionPage) date(r *group.Replica, wall int64) {
	shardTime := r.Now()
	messageTime, _ := r.MessageNow()
	turn := func(at **time.Time, now int64) {
		if *at != nil {
			*at = dateOf((*at).UnixMilli(), now, wall)
		}
	}
	for i := range p.Items {
		turn(&p.Items[i].ExpiresAt, shardTime)
		turn(&p.Items[i].OfflineSince, shardTime)
		if sn := p.Items[i].SN; sn != nil {
			turn(&sn.SleepUntil, shardTime)
		}
	}
	for i := range p.Inbox {
		turn(&p.Inbox[i].ExpiresAt, messageTime)
	}
}

// walkSessions calls fn for the sessions of all shards, until fn returns false. A split moves sessions only to
// a shard with a higher number, so the walk misses none. It may see one twice.
func (ad *Admin) walkSessions(ctx context.Context, o view.Query, subs bool, fn func(p *sessionPage, i int, position string) bool) error {
	from, key := splitPosition(o.After)
	for shard := max(from, 1); shard <= ad.groups.RoutedShards(); shard++ {
		if shard != from {
			key = ""
		}
		for more := true; more; {
			p, err := ad.sessionsOf(ctx, sessionQuery{Shard: shard, After: key, Limit: min(o.Limit+1, sessionPageMax), Subs: subs, Stale: o.Stale})
			if err != nil {
				return err
			}
			for i := range p.Items {
				key = p.Items[i].ClientID
				if !fn(p, i, joinPosition(shard, key)) {
					return nil
				}
			}
			more = p.More && len(p.Items) > 0
		}
	}
	return nil
}

// Sessions lists sessions of all shards in the order of shard, then client id.
func (ad *Admin) Sessions(ctx context.Context, q view.Query) (view.Page[view.Session], error) {
	page := view.Page[view.Session]{Count: ad.counts(ctx).Sessions}
	if err := ad.health.CaughtUpFor(q.Stale); err != nil {
		return page, err
	}
	full := false
	err := ad.walkSessions(ctx, q, false, func(p *sessionPage, i int, position string) bool {
		if len(page.Items) == q.Limit {
			full = true
			return false
		}
		page.Items, page.Next = append(page.Items, p.Items[i]), position
		return true
	})
	if !full {
		page.Next = ""
	}
	ad.liveInflight(ctx, page.Items, q.Stale)
	return page, err
}

// Session describes one session, and reports whether it exists. With stale it does not ask for a majority.
func (ad *Admin) Session(ctx context.Context, clientID string, stale bool) (view.Session, bool, error) {
	if err := ad.health.CaughtUpFor(stale); err != nil {
		return view.Session{}, false, err
	}
	return ad.sessionOf(ctx, clientID, stale)
}

func (ad *Admin) sessionOf(ctx context.Context, clientID string, stale bool) (view.Session, bool, error) {
	p, err := ad.sessionsOf(ctx, sessionQuery{ID: clientID, Stale: stale})
	if err != nil || len(p.Items) == 0 {
		return view.Session{}, false, err
	}
	st := p.Items[0]
	if st.Owner != nil && (!stale || *st.Owner == ad.NodeID) {
		// Only the connection knows its drops, and what it has sent since the last acknowledgement.
		if at, err := ad.clientsOf(ctx, *st.Owner, clientQuery{ID: clientID}); err == nil && len(at.Items) > 0 {
			for reason, k := range at.Items[0].Dropped {
				countDropped(&st, reason, k)
			}
			if at.Items[0].Epoch == st.Epoch {
				addConnection(&st, &at.Items[0])
			}
		}
	}
	return st, true, nil
}

// countDropped adds messages that a session did not get.
func countDropped(s *view.Session, reason string, k uint64) {
	if k == 0 {
		return
	}
	if s.Dropped == nil {
		s.Dropped = make(map[string]uint64)
	}
	s.Dropped[reason] += k
}

// SessionInbox reads up to limit messages that wait for a session, oldest first. It reports whether the
// session exists.
func (ad *Admin) SessionInbox(ctx context.Context, clientID string, limit int, stale bool) ([]view.InboxMessage, bool, error) {
	p, err := ad.sessionsOf(ctx, sessionQuery{ID: clientID, Inbox: limit, Stale: stale})
	if err != nil || len(p.Items) == 0 {
		return nil, false, err
	}
	ad.markSent(ctx, p, clientID, stale)
	out := make([]view.InboxMessage, 0, len(p.Inbox))
	for i := range p.Inbox {
		out = append(out, p.Inbox[i].View())
	}
	return out, true, nil
}

// markSent marks the inbox messages that the client was sent since its last acknowledgement. Only the
// connection knows them, so markSent asks its node.
func (ad *Admin) markSent(ctx context.Context, p *sessionPage, clientID string, stale bool) {
	st := &p.Items[0]
	if st.Owner == nil || len(p.Inbox) == 0 || stale && *st.Owner != ad.NodeID {
		return
	}
	if at, err := ad.clientsOf(ctx, *st.Owner, clientQuery{ID: clientID}); err == nil && len(at.Items) > 0 && at.Items[0].Epoch == st.Epoch {
		for i := range p.Inbox {
			if m := &p.Inbox[i]; m.State == view.StateQueued && m.Seq <= at.Items[0].SentTo {
				m.State = view.StateSent
			}
		}
	}
}

func sessionKey(tenant, clientID string) command.SessionKey {
	return command.SessionKey{Tenant: tenant, ClientID: clientID}
}
