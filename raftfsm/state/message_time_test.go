package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestMessageTimeCountsOutages_I12 stores a message for 60 s in each place, after an earlier outage.
func TestMessageTimeCountsOutages_I12(t *testing.T) {
	queued := func(r *rig) func() bool {
		r.park("c", "t")
		r.do(pub("t", "x", 1, expiry(60)))
		return func() bool {
			c, _ := r.s.Session(key("c"))
			return c.InboxMessages == 1
		}
	}
	for name, store := range map[string]func(r *rig) (stored func() bool){
		"session queue": queued,
		"broadcast log": func(r *rig) func() bool {
			set := r.s.Settings()
			set.BroadcastThreshold = 1
			r.do(command.AppendConfigure(nil, &command.Configure{Settings: set}))
			return queued(r)
		},
		"retained": func(r *rig) func() bool {
			r.do(pub("t", "x", 1, retain, expiry(60)))
			return func() bool { return r.s.Stats().RetainedMessages == 1 }
		},
		"shared queue": func(r *rig) func() bool {
			r.routed(queueCmd(command.Queue{Op: command.QueueDeclare}))
			r.do(toStreams("job", "x", expiry(60)))
			return func() bool {
				page, _ := r.s.ReadQueue(state.QueueRef{Key: jobQueue}, 0, 1, 1<<20)
				return len(page.Entries) == 1
			}
		},
		"delayed": func(r *rig) func() bool {
			r.createDelayed()
			r.do(toStreams("$delayed/60/t", "x"))
			return func() bool { return len(r.s.Origins(0, 1)) == 0 }
		},
		"originated": func(r *rig) func() bool {
			r.createDelayed()
			r.do(toStreams("$delayed/1/t", "x", expiry(60)))
			r.passTime(1001)
			if r.s.OriginsAwaitTick(false) || !r.s.OriginsAwaitTick(true) {
				r.t.Errorf("the pump must wait after an outage, and only then")
			}
			return func() bool { return r.s.Stats().Dropped.OriginExpired == 0 }
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newStreamRig(t)
			r.outages = 3_600_000
			stored := store(r)
			r.outages += 50_000
			r.do(tick)
			r.checkStore()
			r.reload()
			if r.passTime(9999); !stored() {
				t.Fatal("the message is gone early")
			}
			if r.passTime(2); stored() {
				t.Fatal("the outage has not counted")
			}
		})
	}
}

func TestOutageSparesSessionsAndStreams(t *testing.T) {
	r := newStreamRig(t)
	stream := r.createStream("s", command.StreamConfig{Filter: "a", MaxAgeS: 60})
	r.park("c", "t")
	r.do(toStreams("a", "kept", expiry(1)))
	r.outages = 1 << 40
	r.do(tick)
	r.wantStream(stream, state.StreamPosition{}, 0, "kept")
	if _, ok := r.s.Session(key("c")); !ok {
		t.Error("the session has expired")
	}
}

func TestRestoreContinuesTheMessageTime_I12(t *testing.T) {
	r := newStreamRig(t)
	r.outages = 50_000
	r.do(pub("t", "x", 1, retain, expiry(60)))
	r.writeBack()
	r.reload()
	if _, _, clocks := r.s.Times(); clocks == "" {
		t.Error("the node clocks were not stored")
	}
	want := r.now + r.outages + 10_000
	if _, got, clocks := r.restoredAfter(10_000, 3_600_000).s.Times(); got != want || clocks != "" {
		t.Errorf("the message time is off by %d ms, with the node clocks %q", got-want, clocks)
	}
}
