package limit

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// refusedTopics are the publishes of one tenant that would add to the cause of a disk shortage.
type refusedTopics struct {
	filters          *router.Trie[bool] // true for the filter of a stream
	retained, queues bool
}

// followRefusals applies the refusals of all nodes to the publishers of this one.
func (l *Guard) followRefusals(reports map[string]*fitness.Report) {
	tenants, id := map[string]*refusedTopics{}, uint64(0)
	add := func(list []fitness.Refusal) {
		for _, r := range list {
			t := tenants[r.Tenant]
			if t == nil {
				t = &refusedTopics{filters: router.NewTrie[bool]()}
				tenants[r.Tenant] = t
			}
			if r.Filter == "" {
				t.retained = true
				continue
			}
			id++
			t.filters.Set(r.Filter, id, r.Stream)
			t.queues = t.queues || !r.Stream
		}
	}
	add(l.ownRefusals())
	for node, r := range reports {
		if node != l.NodeID {
			add(r.Refusals)
		}
	}
	l.squeeze.refused.Store(&tenants)
}

// ownRefusals has none while the replicas may be paused, because those would not see their cause being deleted.
func (l *Guard) ownRefusals() []fitness.Refusal {
	if l.inReserve.Load() {
		return nil
	}
	return l.squeeze.found.Load().refusals
}

func (l *Guard) refusedOf(tenant string) *refusedTopics {
	if tenants := l.squeeze.refused.Load(); tenants != nil {
		return (*tenants)[tenant]
	}
	return nil
}

// match reports whether a topic matches a refused stream or, without stream, a refused queue. t may be nil.
func (t *refusedTopics) match(topic []byte, stream bool) (found bool) {
	if t != nil {
		t.filters.Match(topic, func(_ uint64, isStream bool) { found = found || isStream == stream })
	}
	return found
}

// NoSpaceInStreams reports whether a lack of disk space keeps a topic out of streams or delayed messages.
func (l *Guard) NoSpaceInStreams(tenant string, topic []byte) bool {
	return l.DiskLow() || l.refusedOf(tenant).match(topic, true)
}

// NoSpaceInQueues reports whether a lack of disk space keeps a topic out of session queues and shared queues.
func (l *Guard) NoSpaceInQueues(tenant string, topic []byte) bool {
	return l.DiskLow() || l.refusedOf(tenant).match(topic, false)
}

// NoSpaceFor reports whether a lack of disk space stops the QoS 1 and 2 publishes to a topic.
func (l *Guard) NoSpaceFor(tenant string, topic []byte) bool {
	return l.NoSpaceInStreams(tenant, topic) || l.NoSpaceInQueues(tenant, topic)
}

// DiskShort reports whether any node is running short of disk space. That begins before a publish is refused.
func (l *Guard) DiskShort() bool {
	for _, r := range l.Fitness().Reports {
		if r.Space > 0 {
			return true
		}
	}
	return l.squeeze.steps.Load() > 0
}

// QueueFillsDisk reports whether a queue of the tenant is refused as the cause of a disk shortage.
func (l *Guard) QueueFillsDisk(tenant string) bool {
	t := l.refusedOf(tenant)
	return t != nil && t.queues
}

// LacksSpace reports whether there is no disk space for a QoS 1 or 2 publish, or for the retained copy of one with
// QoS 0. Until the disk is full, a topic's retained message can be replaced.
func (l *Guard) LacksSpace(ctx context.Context, tenant string, m *command.Message) bool {
	if l.DiskLow() || m.QoS > 0 && l.NoSpaceFor(tenant, m.Topic) {
		return !l.deletes(ctx, tenant, m)
	}
	if t := l.refusedOf(tenant); t == nil || !t.retained || !m.Retain || m.PayloadSize() == 0 {
		return false
	}
	has, err := l.reader.Has(ctx, tenant, m.Topic)
	return !has || err != nil
}
