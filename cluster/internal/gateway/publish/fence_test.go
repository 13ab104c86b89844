package publish

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A relayed message is routed at once, and so overtakes a QoS 2 message that is still being retained.
func TestOvertakenMessageIsRememberedForFences_I4(t *testing.T) {
	var fences Fences
	expect := func(seq, low uint64, shards []uint32, want ...string) {
		t.Helper()
		var got []string
		key := command.OriginKey{Shard: 1, Seq: seq, Low: low}
		for _, f := range fences.Before(planOf(Shard), key, 1, MatchOf(&router.Match{Durable: shards})) {
			got = append(got, fmt.Sprint(f.Origin.Seq, " at ", f.Shard))
		}
		if !slices.Equal(got, want) {
			t.Errorf("message %d follows the fences %q, want %q", seq, got, want)
		}
	}
	expect(2, 1, nil)
	expect(1, 1, nil)
	expect(1, 1, []uint32{7}) // a resend
	expect(3, 1, []uint32{7}, "2 at 7", "1 at 7")
	expect(4, 3, []uint32{7, 8}, "3 at 8")
	expect(5, 3, []uint32{7, 8})
	fences.Reset()
	expect(6, 3, []uint32{9})
}
