package raftfsm

import (
	"strconv"
	"testing"

	"github.com/hashicorp/raft"
)

// Each ReadIndex settles and leaves while other readers wait for a later round.
func BenchmarkWaitingReaders(b *testing.B) {
	members := raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}}
	for _, n := range []uint64{10, 10_000} {
		b.Run(strconv.FormatUint(n, 10), func(b *testing.B) {
			p := newPeers(&Group{h: &Host{}})
			for round := range n {
				p.readers = append(p.readers, &reader{round: round + 1})
			}
			for b.Loop() {
				p.settleLocked(members)
				p.leave(&reader{})
			}
		})
	}
}
