package state_test

import (
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestDedupWindowOutlastsARestore(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", DedupS: 600})
	wall := r.now + 3_600_000 // the cluster was once down for an hour
	r.one(command.OK, toStreams("a", "first", stampedAt(wall), withPublisherID("1")))
	r = r.restoredAt(wall + 10_000)
	r.one(command.OK, toStreams("a", "resent", withPublisherID("1")))
	r.checkStore()
	r.passTime(600_001)
	r.one(command.OK, toStreams("a", "later", withPublisherID("1")))
	r.wantStream(ref, state.StreamPosition{}, 0, "first", "later")
}

func TestDedupIDsCountTowardTheQuotaUntilTheyExpire(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", DedupS: 60})
	r.one(command.OK, toStreams("a", ""))
	for i := range 100 {
		r.one(command.OK, toStreams("a", "", withPublisherID(strconv.Itoa(i))))
	}
	v, _ := r.s.Stream(ref)
	for _, want := range []uint64{8000, 0} {
		r.passTime(40_000)
		if got := r.s.Usage("").InboxBytes - v.Bytes; got != want {
			t.Errorf("the IDs count as %d bytes, want %d", got, want)
		}
		r.checkStore()
		r.restart()
	}
}
