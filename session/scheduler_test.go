package session

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// endlessInbox has an entry at every sequence.
type endlessInbox struct {
	Inbox
	denied []uint64
}

func (in *endlessInbox) Fetch(_ context.Context, _ command.SessionRef, cursor uint64, _, _ int) (Page, error) {
	d := Delivery{Seq: max(cursor, 1), QoS: 1, Msg: command.Message{Topic: []byte("t")}}
	return Page{Deliveries: []Delivery{d}, Next: d.Seq + 1, More: len(in.denied) == 0}, nil
}

func (in *endlessInbox) Ack(_ command.SessionRef, a Ack, _ func(error)) {
	in.denied = append(in.denied, a.Denied...)
}

func TestSchedulerSharesTheLastSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParts(t, mqtt.V5, 1)
		p.deps.be.Inbox = &endlessInbox{}
		p.scheduler.joinedShare()
		const rounds, queued = 5, 100
		for range queued {
			o := outgoing{fanout: new(fanout)}
			o.init(&command.Message{Topic: []byte("t")}, 1, false, nil)
			o.fanout.shared = cloneMessage(o.msg)
			p.scheduler.push(&o)
		}
		for i, local := 0, uint16(qos.FirstLocalID); i < rounds*(queueTurn+1); i++ {
			if p.sender.onPuback(local, 0) == nil {
				local++
			} else if err := p.sender.onPuback(qos.PacketID(p.sender.win.SentTo()), 0); err != nil {
				t.Fatalf("the slot is unused after %d acknowledgements", i)
			}
			p.mu.Lock()
			p.scheduler.resumeLocked()
			p.mu.Unlock()
			p.life.join()
		}
		if inbox, local := p.sender.win.SentTo(), queued-p.scheduler.local.len(); inbox != rounds || local != rounds*queueTurn+1 {
			t.Errorf("sent %d messages from the inbox and %d from the local queue", inbox, local)
		}
	})
}

func TestSchedulerKeepsADeniedEntryUntilTheReview(t *testing.T) {
	p, inbox, rights := newParts(t, mqtt.V5, 1), &endlessInbox{}, &enforced{Rights: denyAll{}}
	p.deps.be.Inbox = inbox
	p.deps.rights.Store(rights)
	p.scheduler.joinedShare()
	p.scheduler.suspend(false)
	if p.life.join(); p.reviews != 1 || len(inbox.denied) != 0 {
		t.Fatalf("%d reviews, and entries %v removed before one has passed", p.reviews, inbox.denied)
	}
	p.passed = rights
	p.scheduler.suspend(false)
	if p.life.join(); !slices.Equal(inbox.denied, []uint64{1, 2}) || p.writer.out.Len() != 0 {
		t.Errorf("entries %v removed, %d bytes sent", inbox.denied, p.writer.out.Len())
	}
}
