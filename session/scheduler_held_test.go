package session

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// laggingInbox reports its end only after SyncInbox.
type laggingInbox struct {
	Inbox
	committed, applied uint64
}

func (in *laggingInbox) SyncInbox(context.Context, command.SessionRef) error {
	in.applied = in.committed
	return nil
}

func (in *laggingInbox) Fetch(context.Context, command.SessionRef, uint64, int, int) (Page, error) {
	return Page{End: in.applied + 1}, nil
}

func partsWithBacklog(t *testing.T, entries uint64) *parts {
	p := newParts(t, mqtt.V5, 10)
	p.deps.be.Inbox, p.scheduler.inbox.cursor = &laggingInbox{committed: entries}, 1
	return p
}

func versioned(topic, value string, version uint64) command.Message {
	return command.Message{Topic: []byte(topic), Payload: []byte("<" + value + ">"), Retain: version != 0, Version: version}
}

func (p *parts) forward(m command.Message) {
	f := new(fanout)
	f.out.fanout, f.out.inboxed = f, true
	f.out.init(&m, 0, false, nil)
	p.scheduler.push(&f.out)
	p.life.join()
}

func (p *parts) sendEntry(seq uint64, m command.Message) {
	p.scheduler.sendPage(&Page{Deliveries: []Delivery{{Seq: seq, QoS: 1, Msg: m}}, Next: seq + 1}, 0)
}

func (p *parts) wantValues(t *testing.T, want string) {
	t.Helper()
	var written strings.Builder
	batch := p.writer.out.Take()
	if err := batch.Write(&written, nil); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(regexp.MustCompile(`<\w+>`).FindAllString(written.String(), -1), ""); got != want {
		t.Errorf("sent %s, want %s", got, want)
	}
}

func TestHeldQoS0KeepsItsPlaceInItsTopic_I4_I14(t *testing.T) {
	p := partsWithBacklog(t, 3)
	p.forward(versioned("a", "online", 2))
	p.forward(versioned("a", "plain", 0))
	p.forward(versioned("b", "will", 9))
	p.forward(versioned("c", "unrelated", 0))
	p.sendEntry(1, versioned("a", "offline", 1))
	p.sendEntry(2, versioned("a", "newer", 3))
	p.sendEntry(3, versioned("b", "birth", 8))
	p.wantValues(t, "<unrelated><offline><online><plain><newer><birth><will>")
}

func TestFullHeldQueueKeepsEachTopicsNewest_E2(t *testing.T) {
	p := partsWithBacklog(t, 1)
	p.deps.cfg.QueueBytes = 3 * (heldBytes + 80)
	for i, value := range []string{"a1", "b1", "c1", "c2", "c3", "d1"} {
		p.forward(versioned(value[:1], value, uint64(i+1)))
	}
	p.sendEntry(1, versioned("job", "job", 0))
	p.wantValues(t, "<a1><job><b1><c3><d1>")
	if n := p.report.dropCounts[dropQoS0Slow].Load(); n != 2 {
		t.Errorf("counted %d drops, want 2", n)
	}
}

func TestHeldQoS0LeavesTheOutboxToTheInbox(t *testing.T) {
	p := partsWithBacklog(t, 0)
	for i := range uint64(40) {
		p.forward(versioned("camera", strings.Repeat("x", 50_000), i+1))
	}
	held := p.scheduler.held.len()
	if space := p.scheduler.outboxSpaceLocked(); space <= 0 || held == 0 {
		t.Errorf("%d messages are held, and the pump has %d bytes", held, space)
	}
	if p.scheduler.endQueueLocked(); int(p.report.dropCounts[dropQoS0Slow].Load()) != held {
		t.Error("the end of the connection has not counted the held messages")
	}
}
