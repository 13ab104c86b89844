package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// The backup has the messages a, b and c. Its timeline 0 has ended after a, and it was taken in timeline 1.
func TestReadersOfTheOriginalContinueInEachRestoredStream_I44(t *testing.T) {
	const source = 7 << 32
	r := newStreamRig(t)
	home := state.StreamRef{Key: router.StreamKey("s"), ID: 1}
	second := state.StreamRef{Key: router.Partition{Index: 1, Count: 2}.Key(home.Key), ID: 1}
	fill := command.Import{
		Key: command.SessionKey{ClientID: home.Key}, Source: source, Mode: command.ImportStore, Into: command.IntoStream,
		Forks: []command.FeedPosition{{Timeline: 0, Offset: 2}, {Timeline: 1, Offset: 4}},
	}
	for i, payload := range []string{"a", "b", "c"} {
		fill.Messages = append(fill.Messages, command.ImportedMessage{Number: uint32(i + 1), Message: msg("t", payload, 1), State: command.ImportedQueued})
	}
	ahead, previous := state.StreamPosition{Timeline: 2, Offset: 9}, command.StreamConfig{ID: 1}
	for round := range uint32(3) { // all in the same millisecond
		config := command.StreamConfig{
			ID: 1, Import: command.ImportedStreamID(source, round+1), Filter: "#", Partitions: 2, Restoring: true, CreatedAt: r.now,
		}
		r.one(command.OK, command.AppendStream(nil, &command.Stream{Key: home.Key, Op: command.StreamCreate, Config: config, Timeline: 3}))
		r.routeToSelf()
		r.one(command.NoMatch, streamCmd(command.StreamDelete, "s", previous))
		if at := r.wantStream(home, ahead, 0); at != ahead {
			t.Fatalf("the empty stream has moved a reader to %v", at)
		}
		r.one(command.OK, command.AppendImport(nil, &fill))
		config.Restoring = false
		r.one(command.OK, command.AppendStream(nil, &command.Stream{Key: home.Key, Op: command.StreamUpdate, Config: config, Base: command.PositionAt(r.now)}))
		r.routeToSelf()
		r.checkStore()
		r.restart()

		topic := "t"
		for !(router.Partition{Count: 2}).Takes([]byte(topic)) {
			topic += "t"
		}
		r.do(toStreams(topic, "new"))
		r.wantStream(home, state.StreamPosition{Timeline: 0, Offset: 4}, 0, "b", "c", "new")
		r.wantStream(home, state.StreamPosition{Timeline: 1, Offset: 3}, 0, "c", "new")
		next := r.wantStream(home, ahead, 0, "new")
		if at := r.wantStream(second, ahead, 0); at != (state.StreamPosition{Timeline: next.Timeline, Offset: 1}) {
			t.Fatalf("the empty partition continues at %v, and the home at %v", at, next)
		}
		r.one(command.OK, streamCmd(command.StreamDelete, "s", config))
		r.routeToSelf()
		ahead, previous = next, config
	}
}

// The backup has a, b and c in timeline 0. A reader of timeline 5 has read the restore of an older backup.
func TestReaderOfAnotherRestoreSkipsNothing_I44(t *testing.T) {
	const source = 7 << 32
	r := newStreamRig(t)
	home := state.StreamRef{Key: router.StreamKey("s"), ID: 1}
	config := command.StreamConfig{ID: 1, Import: command.ImportedStreamID(source, 1), Filter: "#", Partitions: 1, Restoring: true, CreatedAt: r.now}
	r.one(command.OK, command.AppendStream(nil, &command.Stream{Key: home.Key, Op: command.StreamCreate, Config: config, Timeline: 9}))
	fill := command.Import{
		Key: command.SessionKey{ClientID: home.Key}, Source: source, Mode: command.ImportStore, Into: command.IntoStream,
		Forks: []command.FeedPosition{{Timeline: 0, Offset: 4}, {Timeline: 1}},
	}
	for i, payload := range []string{"a", "b", "c"} {
		fill.Messages = append(fill.Messages, command.ImportedMessage{Number: uint32(i + 1), Message: msg("t", payload, 1), State: command.ImportedQueued})
	}
	r.one(command.OK, command.AppendImport(nil, &fill))
	r.checkStore()
	r.restart()
	r.wantStream(home, state.StreamPosition{Timeline: 5, Offset: 3}, 0, "a", "b", "c")
	r.wantStream(home, state.StreamPosition{Timeline: 0, Offset: 3}, 0, "c")
}
