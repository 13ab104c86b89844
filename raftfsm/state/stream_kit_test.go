package state_test

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func newStreamRig(t tester) *rig {
	return newRig(t, state.Options{HotOffline: 2})
}

func streamCmd(op command.StreamOp, name string, c command.StreamConfig) []byte {
	return command.AppendStream(nil, &command.Stream{Key: router.StreamKey(name), Op: op, Config: c})
}

// createStream returns the home of a new stream with the ID 1.
func (r *rig) createStream(name string, c command.StreamConfig) state.StreamRef {
	r.t.Helper()
	c.ID, c.Partitions = 1, max(1, c.Partitions)
	r.one(command.OK, streamCmd(command.StreamCreate, name, c))
	r.routeToSelf()
	return state.StreamRef{Key: router.StreamKey(name), ID: 1}
}

func (r *rig) createDelayed() state.StreamRef {
	return r.createStream(router.DelayedStream, command.StreamConfig{Filter: router.DelayedFilter})
}

// routeToSelf applies the shard's originated commands to itself, and returns its originated messages.
func (r *rig) routeToSelf() (messages []state.Originated) {
	for list := r.s.Origins(0, 1000); len(list) > 0; list = r.s.Origins(0, 1000) {
		for _, o := range list {
			if o.Command == nil {
				messages = append(messages, o)
			} else {
				r.do(o.Command(nil, command.OriginKey{Shard: o.Shard, Seq: o.Seq}))
			}
		}
		r.do(command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: 1, To: list[len(list)-1].Seq}}}))
	}
	return messages
}

func toStreams(topic, payload string, edit ...func(*command.Message)) []byte {
	return command.AppendPublish(nil, &command.Publish{
		Message: msg(topic, payload, 1, edit...), Flags: command.ToInboxes | command.ToShares | command.ToRetained,
	})
}

func stampedAt(ms int64) func(*command.Message) {
	return func(m *command.Message) { m.PublishedAt = ms }
}

func withPublisherID(id string) func(*command.Message) {
	return func(m *command.Message) {
		m.Props, _ = (&mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: "flotilla-id", Value: id}}}).Append(nil)
	}
}

// wantStream reads a partition to its end in small pages, and returns that position.
func (r *rig) wantStream(ref state.StreamRef, from state.StreamPosition, wantGap uint64, want ...string) state.StreamPosition {
	r.t.Helper()
	var got []string
	var gap uint64
	for more := true; more; {
		page, err := r.s.ReadStream(ref, from, 3, 1<<20)
		if err != nil {
			r.t.Fatalf("read from %v: %v", from, err)
		}
		for _, d := range page.Messages {
			got = append(got, string(d.Msg.Payload))
		}
		gap, from, more = gap+page.Gap, page.Next, page.More
	}
	if gap != wantGap || !slices.Equal(got, want) {
		r.t.Fatalf("got %q after a gap of %d, want %q after %d", got, gap, want, wantGap)
	}
	return from
}

// passTime advances the clock, and ticks only if the shard asks for it.
func (r *rig) passTime(ms int64) {
	r.t.Helper()
	r.now += ms
	for n := 0; r.s.NextDue() != 0 && r.s.NextDue() <= r.now; n++ {
		if r.do(tick); n > 1000 {
			r.t.Fatalf("ticks make no progress")
		}
	}
}

// restoredAt returns a shard into which a backup of r was restored at the given time.
func (r *rig) restoredAt(now int64) *rig {
	r.writeBack()
	b, to := backupOf(r.t, r.s, r.st), newStreamRig(r.t)
	to.now = now
	b.stage(to, 5)
	to.one(command.OK, b.load())
	to.one(command.OK, step(command.RestoreOpen))
	return to
}
