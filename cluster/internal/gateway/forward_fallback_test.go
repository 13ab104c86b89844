package gateway

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A shared subscription that falls back to a node sends it a will in a separate forward, before or after the one
// for that node's other subscribers. Each recipient gets the will once.
func TestForwardSinkServesEachRecipientOnce(t *testing.T) {
	var got []string
	s := newForwardSink(func() uint64 { return 9 }, func(f *forwarded, _ *command.Message) {
		if f.plain {
			got = append(got, "plain")
		}
		for _, p := range f.picks {
			got = append(got, p.name)
		}
	})
	will := outgoingOf("w", command.OriginKey{Shard: 2, Seq: 7, Low: 5})
	shares := []*router.ShareRoute{{Name: "g", Filter: "w"}, {Name: "h", Filter: "w"}}
	b := appendForward(nil, &will, will.raw, false, shares[:1])
	b = appendForward(b, &will, will.raw, true, nil)
	b = appendForward(b, &will, will.raw, false, shares[1:])
	b = appendForward(b, &will, will.raw, true, shares) // the next leader repeats it
	err := s.handle("n1", sealForward(9)(command.BatchHeader{Incarnation: 1, Seq: 1}, &lane.Batch{Body: b}))
	if err != nil || fmt.Sprint(got) != "[g plain h]" {
		t.Fatalf("delivered to %v; error: %v", got, err)
	}
}
