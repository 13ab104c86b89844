package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// packetIDs is the number of packet IDs that a connection has for its inbox.
const packetIDs = 32767

// TestFloorPassesHoles_I1: a backlog of more than all packet ids is delivered, whatever was finished out of
// turn.
func TestFloorPassesHoles_I1(t *testing.T) {
	const n = packetIDs + 5000
	for name, c := range map[string]struct {
		expired int // the message that is gone before the client comes
		late    int // the message that is finished behind the next ones
	}{
		"in order":              {-1, -1},
		"the first one is late": {-1, 0},
		"a later one is late":   {-1, 1005},
		"one has expired":       {500, -1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, state.Options{})
			ref := r.connect("c")
			r.do(sub(ref, filters(1, "t")...))
			r.do(disc(ref, 0, 0))
			for i := 0; i < n; i += 1000 {
				cmds := make([][]byte, 0, 1000)
				for k := i; k < min(n, i+1000); k++ {
					if k == c.expired {
						cmds = append(cmds, pub("t", "x", 1, expiry(1)))
					} else {
						cmds = append(cmds, pub("t", "x", 1))
					}
				}
				r.do(cmds...)
			}
			r.writeBack()
			r.now += 5000
			r.do(command.AppendTick(nil))
			if got, want := r.drain("c", c.late), n-min(1, c.expired+1); got != want {
				t.Errorf("%d of %d messages can be sent", got, want)
			}
		})
	}
}

// drain connects a client and acknowledges all that packet ids allow to send, as a gateway does. late is the
// message, counted from 0, whose acknowledgement comes behind those of the page after it.
func (r *rig) drain(client string, late int) (got int) {
	ref := r.connect(client)
	var cursor, held uint64
	for pages := 0; ; pages++ {
		p, err := r.s.Fetch(ref, cursor, 10, 1<<20)
		if err != nil {
			r.t.Fatal(err)
		}
		cursor = p.Next
		var done []uint64
		sent := uint64(0)
		for _, d := range p.Deliveries {
			if d.Seq < p.Floor+packetIDs {
				done, sent = append(done, d.Seq), d.Seq
			}
		}
		if p.Clamped {
			sent = max(sent, p.Next-1)
		}
		if sent == 0 && held == 0 {
			return got
		}
		free := held
		held = 0
		if i := late - got; i >= 0 && i < len(done) {
			held = done[i]
		}
		got += len(done)
		done = slices.DeleteFunc(done, func(seq uint64) bool { return seq == held })
		r.do(ack(ref, sent, done...))
		if free != 0 {
			r.do(ack(ref, sent, free))
		}
		if pages%300 == 0 {
			r.writeBack()
		}
	}
}
