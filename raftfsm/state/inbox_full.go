package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// Refuses reports whether the policy refuse turns a publish at QoS 1 or 2 away: a
// matching inbox or share is full. The key names one of them. It costs nothing while no
// inbox is full, and a match otherwise.
func (s *Shard) Refuses(tenant string, topic []byte, publisher string) (command.SessionKey, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.queues.full == 0 {
		return command.SessionKey{}, false
	}
	t := s.tenants[tenant]
	if t == nil {
		return command.SessionKey{}, false
	}
	var found *queue
	if s.inboxesRefuse() {
		t.matchOwn(topic, func(_ uint64, u *sub) { // a full session is never attached
			except, full := u.full(s)
			if full && (except == "" || except != publisher) && (found == nil || u.sess.sid < found.sid) {
				found = &u.sess.queue
			}
		})
	}
	if t.shareTrie != nil {
		t.shareTrie.Match(topic, func(_ uint64, sh *share) {
			if sh.refuses(s) && sh.part.Takes(topic) && (found == nil || sh.sid < found.sid) {
				found = &sh.queue
			}
		})
	}
	if len(t.streams) > 0 {
		t.streamTrie.Match(topic, func(_ uint64, st *streamPartition) {
			if st.full && st.part.TakesFor(st.name, topic) {
				found = &st.queue
			}
		})
	}
	if found == nil {
		return command.SessionKey{}, false
	}
	return found.publicKey(), true
}

// full tells whether a subscription leads to an inbox that is full, and except whose messages it does not
// get, "" for none: the one rule of Refuses and FullFilters, so that it does not matter where a publish comes
// in. A session that lives only as long as its connection may still have the inbox of before; what is
// published now goes past it. A share is full by itself.
func (u *sub) full(s *Shard) (except string, full bool) {
	if !u.sess.full || !u.sess.durable || u.shared || u.bits.qos() == 0 || u.sess.overflow(s) != command.OverflowRefuse {
		return "", false
	}
	if u.bits&subNoLocal != 0 {
		except = u.sess.key.ClientID
	}
	return except, true
}

// FullFilter leads to an inbox or to the queue of a share that has no room.
type FullFilter struct {
	Tenant, Filter string
	// Except is the client whose own messages the subscription does not get, "" for none. For a partition it
	// is the mark of that partition, because the topics of the others are not refused.
	Except string
}

// FullFilters are those for which Refuses holds, at most limit, in no order: what a gateway without a replica
// judges by. It looks at every session, unless nothing is full.
func (s *Shard) FullFilters(limit int) []FullFilter {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.queues.full == 0 {
		return nil
	}
	var out []FullFilter
	for _, chunk := range s.sessions.chunks {
		if !s.inboxesRefuse() {
			break
		}
		for _, ss := range chunk {
			if !ss.full {
				continue
			}
			for _, u := range ss.subs {
				if except, full := u.full(s); full {
					out = append(out, FullFilter{Tenant: ss.key.Tenant, Filter: u.filter, Except: except})
				}
			}
			if len(out) >= limit {
				return out[:limit]
			}
		}
	}
	for sh := range s.shares.all {
		if sh.refuses(s) && len(out) < limit {
			out = append(out, FullFilter{Tenant: sh.key.Tenant, Filter: sh.route.filter, Except: sh.part.Mark("")})
		}
	}
	for st := range s.streams.all {
		if st.full && len(out) < limit {
			out = append(out, FullFilter{Tenant: st.key.Tenant, Filter: st.route.filter, Except: st.name})
		}
	}
	return out
}

// inboxesRefuse tells whether any full inbox can turn publishes away.
func (s *Shard) inboxesRefuse() bool {
	return s.settings.InboxOverflow == command.OverflowRefuse || s.settings.InboxOverflow == 0
}
