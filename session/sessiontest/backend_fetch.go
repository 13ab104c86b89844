package sessiontest

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// failRead counts down Faults.FailFetches.
func (cl *Cluster) failRead() bool {
	cl.fetches++
	if cl.faults.FailFetches > 0 {
		cl.faults.FailFetches--
		return true
	}
	return false
}

// SyncInbox implements session.Inbox. There is no replica that could lag.
func (*Node) SyncInbox(context.Context, command.SessionRef) error { return nil }

// Fetch implements session.Inbox.
func (n *Node) Fetch(ctx context.Context, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (session.Page, error) {
	check(maxMsgs > 0 && maxBytes > 0, "fetch of %d messages, %d bytes", maxMsgs, maxBytes)
	n.cl.mu.Lock()
	takes := n.cl.faults.FetchTakes
	n.cl.mu.Unlock()
	if takes > 0 {
		time.Sleep(takes)
	}
	n.cl.mu.Lock()
	defer n.cl.mu.Unlock()
	if n.cl.failRead() {
		return session.Page{}, session.ErrUnavailable
	}
	s := n.cl.current(ref)
	if s == nil {
		return session.Page{}, session.ErrStale
	}
	if n.cl.faults.NoReplica {
		return session.Page{Next: cursor, Unanswered: true}, nil
	}
	p := session.Page{Floor: s.next, End: s.next, Now: time.Now().UnixMilli()}
	if len(s.inbox) > 0 {
		p.Floor = s.inbox[0].seq
	}
	p.Next = max(cursor, p.Floor, 1)
	for i := range s.inbox {
		e := &s.inbox[i]
		if e.seq < cursor {
			continue
		}
		if e.seq > s.sendLimit() { // as the machine does
			p.Clamped, p.Next = true, e.seq
			break
		}
		maxBytes -= len(e.msg.Topic) + len(e.msg.Payload)
		if len(p.Deliveries) == maxMsgs || maxBytes < 0 && len(p.Deliveries) > 0 {
			p.More = true
			break
		}
		d := session.Delivery{Seq: e.seq, Msg: e.msg, QoS: e.qos, Retain: e.retain, SubIDs: e.ids, State: session.Queued,
			Dup: e.seq <= s.dupTo, ExpiresAt: e.expiresAt}
		if e.received {
			d.State = session.Received
		} else if d.Dup && e.expiresAt != 0 && e.expiresAt <= p.Now && s.mayWithhold(e) {
			d.Dup, d.Withheld = false, true
		}
		p.Deliveries = append(p.Deliveries, d)
		p.Next = e.seq + 1
	}
	return p, ctx.Err()
}

// Ack implements session.Inbox. While completions are held, its effect is, too:
// an acknowledgement takes a commit like everything else.
func (n *Node) Ack(ref command.SessionRef, a session.Ack, done func(error)) {
	a.Done, a.Received, a.Commands = slices.Clone(a.Done), slices.Clone(a.Received), slices.Clone(a.Commands)
	n.cl.finish("ack", 0, func() {
		err := n.cl.acked(ref, a)
		if done != nil {
			done(err)
		}
	})
}

func (cl *Cluster) acked(ref command.SessionRef, a session.Ack) error {
	cl.mu.Lock()
	var wakes []wake
	defer func() { cl.mu.Unlock(); cl.wakeAll(wakes) }()
	s := cl.current(ref)
	if s == nil {
		return session.ErrStale
	}
	s.sentTo = max(s.sentTo, a.SentTo)
	s.endCommands(a.Commands)
	s.inbox = slices.DeleteFunc(s.inbox, func(e entry) bool { return !e.msg.Explicit && slices.Contains(a.Done, e.seq) })
	for i := range s.inbox {
		if slices.Contains(a.Received, s.inbox[i].seq) {
			s.inbox[i].received = true
		}
	}
	wakes = cl.assign()
	return nil
}

// Answer implements session.Inbox. A job is a message that a test has published with Explicit set. There are no
// retry delays, timeouts or dead letters.
func (n *Node) Answer(_ context.Context, a command.Answer, _ bool, done func(session.Outcome)) {
	n.cl.answer("answer", 0, n.cl.answered(&a), done)
}

func (cl *Cluster) answered(a *command.Answer) session.Outcome {
	cl.mu.Lock()
	var wakes []wake
	defer func() { cl.mu.Unlock(); cl.wakeAll(wakes) }()
	s := cl.current(a.Ref)
	switch {
	case cl.faults.Unavailable:
		return session.Outcome{Err: session.ErrUnavailable}
	case s == nil:
		return session.Outcome{Err: session.ErrStale}
	}
	i := slices.IndexFunc(s.inbox, func(e entry) bool { return e.seq == a.Seq && e.msg.Explicit })
	if i < 0 {
		return session.Outcome{Code: mqtt.NoMatchingSubscribers}
	}
	switch a.Verb {
	case command.AnswerDone, command.AnswerReject:
		s.inbox = slices.Delete(s.inbox, i, i+1)
	case command.AnswerRetry, command.AnswerRelease, command.AnswerOverdue:
		cl.giveBack(s, s.inbox[i].share, func(e *entry) bool { return e.seq == a.Seq })
	case command.AnswerWorking, command.AnswerExtend:
	}
	wakes = cl.assign()
	return session.Outcome{}
}

// PauseInbox implements session.Inbox. As on a node, a member of a shared subscription is not paused.
func (n *Node) PauseInbox(_ context.Context, ref command.SessionRef, sentTo uint64) bool {
	n.cl.mu.Lock()
	defer n.cl.mu.Unlock()
	s := n.cl.current(ref)
	if s == nil {
		return true
	}
	for _, sh := range n.cl.shares {
		if slices.Contains(sh.members, s) {
			return false
		}
	}
	s.sentTo, s.receiveMax = max(s.sentTo, sentTo), 1
	return true
}

// ResumeInbox implements session.Inbox.
func (n *Node) ResumeInbox(ctx context.Context, ref command.SessionRef, window uint16) error {
	check(window > 0, "an inbox is resumed without a window")
	return n.commit(ctx, ref, func(s *state) { s.receiveMax = window })
}

// commit changes a session, unless the faults prevent it.
func (n *Node) commit(ctx context.Context, ref command.SessionRef, change func(*state)) error {
	if err := n.ready(ctx); err != nil {
		return err
	}
	return n.cl.withSession(ref, change)
}

func (cl *Cluster) withSession(ref command.SessionRef, change func(*state)) error {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	s := cl.current(ref)
	if s == nil {
		return session.ErrStale
	}
	change(s)
	return nil
}
