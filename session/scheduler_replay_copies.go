package session

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// retainedCopy is on its way through the inbox. What comes live with QoS 0 goes past that, and may overtake
// it.
type retainedCopy struct {
	*command.Message // without its content, which a stalled client would keep in memory
	payloadHash      uint64
	of               *replay
	outdated         bool
	taken            bool // it has come out of the inbox
}

// copies are the retained messages that went into the inbox together.
type copies struct {
	of   map[string][]*retainedCopy // by topic
	seed maphash.Seed
	at   int64 // when the inbox took them, in ns of node.now
	left int   // those that have not come out
}

func (rs *retainedSource) addCopy(r *replay, m command.Message) {
	if rs.copies == nil {
		rs.copies = &copies{of: make(map[string][]*retainedCopy), seed: maphash.MakeSeed()}
	}
	rs.copies.left++
	rs.copies.of[string(m.Topic)] = append(rs.copies.of[string(m.Topic)], &retainedCopy{
		Message:     &command.Message{PublishedAt: m.PublishedAt, HasExpiry: m.HasExpiry, Expiry: m.Expiry, Body: m.Body},
		payloadHash: maphash.Bytes(rs.copies.seed, m.Payload), of: r,
	})
}

// forgetCopies stops waiting for the copies of a replay that fit.
func (rs *retainedSource) forgetCopies(r *replay, fits func(*command.Message) bool) {
	if rs.copies == nil {
		return
	}
	byTopic := rs.copies.of // rs.copies is nil once the last copy is done, which may be before the page ends
	for i := range r.page {
		for _, old := range byTopic[string(r.page[i].Topic)] {
			if old.of == r && fits(old.Message) {
				rs.copyDone(old)
			}
		}
	}
}

// discardPage makes a replay read its page again.
func (rs *retainedSource) discardPage(r *replay) {
	rs.forgetCopies(r, func(*command.Message) bool { return true })
	r.paged, r.page = false, nil
}

// disjoint returns the replays whose pages share no topic with an earlier page of the group, and discards the other
// pages. The shard would take one filter's copy for a newer message, and in the end leave out that of the next.
func (sc *scheduler) disjoint(group []*replay) (offered []*replay) {
	if len(group) == 1 {
		return group
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	topics := map[string]bool{}
	for _, r := range group {
		if !r.unknown && slices.ContainsFunc(r.page, func(m command.Message) bool { return !r.sentHere(&m) && topics[string(m.Topic)] }) {
			sc.retained.discardPage(r)
			continue
		}
		for i := range r.page {
			if !r.sentHere(&r.page[i]) {
				topics[string(r.page[i].Topic)] = true
			}
		}
		offered = append(offered, r)
	}
	if len(offered) < len(group) {
		sc.retained.replays.width = len(offered) // a wider group would read more pages in vain
	}
	return offered
}

// copyDone stops waiting for a copy. With the last one rs.copies becomes nil.
func (rs *retainedSource) copyDone(old *retainedCopy) {
	if old.taken || rs.copies == nil {
		return
	}
	old.taken = true
	if rs.copies.left--; rs.copies.left == 0 {
		rs.copies = nil
	}
}

// copiesAckedLocked reports whether the client has acknowledged the retained messages so far, whatever else is in
// flight. A copy that expired or was replaced in the inbox never arrives, so it is awaited only for copiesWait.
func (sc *scheduler) copiesAckedLocked() bool {
	oldest, ok := sc.sender.win.Oldest()
	return (sc.retained.copies == nil || sc.now()-sc.retained.copies.at > int64(copiesWait)) && (!ok || oldest > sc.retained.copiedTo)
}

// overtake drops the copy of a retained message that waits to be sent: the
// client gets a newer one live, and must not see the older one after it.
func (rs *retainedSource) overtake(m *command.Message) {
	for _, r := range rs.replays.opened() {
		if r.reading {
			r.overtook = append(r.overtook, string(m.Topic))
		}
		for i := range r.page {
			if bytes.Equal(r.page[i].Topic, m.Topic) && r.sentHere(&r.page[i]) {
				if !r.first || m.Version == 0 || m.Version >= r.page[i].Version {
					r.page = slices.Delete(r.page, i, i+1)
				}
				break
			}
		}
	}
	if rs.copies != nil {
		for _, old := range rs.copies.of[string(m.Topic)] {
			old.outdated = true
		}
	}
}

// findCopy returns the retained message that an inbox entry is a copy of, or nil. Among those of overlapping
// filters, it prefers one that is still awaited.
func (rs *retainedSource) findCopy(d *Delivery) (found *retainedCopy) {
	if rs.copies == nil || !d.Retain || d.Shared {
		return nil
	}
	for _, old := range rs.copies.of[string(d.Msg.Topic)] {
		if m := &d.Msg; old.PublishedAt == m.PublishedAt && old.Body.Size == m.Body.Size &&
			old.payloadHash == maphash.Bytes(rs.copies.seed, m.Payload) {
			if found = old; !old.taken {
				break
			}
		}
	}
	return found
}
