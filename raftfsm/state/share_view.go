package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// ShareView describes a share.
type ShareView struct {
	Tenant string
	// Filter is the whole filter, $share and name included, or the key of a partition.
	Filter string
	// Partition says which queue of its shared subscription this is. Only the home has ExpiresAt.
	Partition router.Partition
	// Queue is how many messages it holds, Assigned how many of them are with members.
	Queue, QueueBytes, Assigned uint64
	// Number is never given to another share of the shard.
	Number uint64
	// Strategy is the one in force.
	Strategy command.ShareStrategy
	// KeepS is how long the queue outlives its last member. ExpiresAt is its end in unix ms, 0 for none.
	KeepS     uint32
	ExpiresAt int64
	// Members are sorted by client id.
	Members []ShareMemberView
	// Declared is nil unless it is a declared queue.
	Declared *DeclaredView
	// Feed is nil unless it is a consumer group.
	Feed *FeedView
}

// Cursor is what Shares goes on after.
func (v *ShareView) Cursor() string { return v.Tenant + "\x00" + v.Filter }

// ShareMemberView describes a member of a share.
type ShareMemberView struct {
	Key    command.SessionKey
	Online bool
	Node   string // of the connection
	// Room bounds Assigned, the messages that it has not settled.
	Room, Assigned int
	QoS            byte
	// Left: it unsubscribed or its session ended, and it finishes what it has.
	Left bool
}

// Shares lists the shares of the shard by tenant and filter, after a cursor ("":
// from the start).
func (s *Shard) Shares(after string, limit int) []ShareView {
	tenant, filter, _ := strings.Cut(after, "\x00")
	key := command.SessionKey{Tenant: tenant, ClientID: filter}
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out []ShareView
	s.shares.ascend(afterKey[*share](key), func(sh *share) bool {
		if len(out) >= limit {
			return false
		}
		out = append(out, sh.view(s))
		return true
	})
	return out
}

// FullestShare returns the largest part of its limits that the queue or the dead letters of any share have reached.
func (s *Shard) FullestShare() (part float64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	s.shares.ascend(func(*share) int { return 1 }, func(sh *share) bool {
		messages, bytes := sh.limits(&s.settings)
		size := sh.box.size()
		if q := sh.declared; q != nil {
			size.Count, size.Bytes = max(size.Count, q.dead.box.count), max(size.Bytes, q.dead.box.bytes)
		}
		if messages > 0 {
			part = max(part, float64(size.Count)/float64(messages))
		}
		if bytes > 0 {
			part = max(part, float64(size.Bytes)/float64(bytes))
		}
		return true
	})
	return part
}

func (sh *share) view(s *Shard) ShareView {
	v := ShareView{Tenant: sh.key.Tenant, Filter: sh.key.ClientID, Queue: sh.box.count, QueueBytes: sh.box.bytes, Assigned: sh.assigned}
	v.Partition, v.Declared, v.Feed = sh.part, sh.declared.view(), sh.feedView()
	v.Number, v.Strategy, v.KeepS, v.ExpiresAt = sh.sid, sh.strategyInForce(s), sh.keepS, sh.deleteAt
	for _, m := range sh.members {
		v.Members = append(v.Members, ShareMemberView{
			Key: command.SessionKey{Tenant: sh.key.Tenant, ClientID: m.client}, Online: m.node != "", Node: m.node,
			Room: int(sh.roomOf(m)), Assigned: int(m.count), QoS: m.qos, Left: m.left,
		})
	}
	return v
}

// findNode is the place of a member's node among those that have members.
func (sh *share) findNode(m *member) (int, bool) {
	return slices.BinarySearchFunc(sh.nodes, m, func(n router.ShareNode, m *member) int {
		return cmp.Or(strings.Compare(n.Node, m.node), cmp.Compare(n.Incarnation, m.incarnation))
	})
}

// joinNode counts a member that has a connection where that is. Routes are looked at with each event of a
// member: to count all of them then would cost a share of 10,000 some 0.3 ms each time.
func (sh *share) joinNode(m *member) {
	at, ok := sh.findNode(m)
	if !ok {
		sh.nodes = slices.Insert(sh.nodes, at, router.ShareNode{Node: m.node, Incarnation: m.incarnation})
	}
	sh.nodes[at].Members++
}

// leaveNode takes it back, before the member forgets where it was.
func (sh *share) leaveNode(m *member) {
	if m.node == "" {
		return
	}
	at, _ := sh.findNode(m)
	if sh.nodes[at].Members--; sh.nodes[at].Members == 0 {
		sh.nodes = slices.Delete(sh.nodes, at, at+1)
	}
}
