package main

import (
	"encoding/binary"
	"slices"
	"testing"
)

func TestReceiverRequiresAllBroadcastsInOrder(t *testing.T) {
	var all []uint64
	for seq := range uint64(broadcasts) {
		all = append(all, seq+1)
	}
	for name, c := range map[string]struct {
		seqs            []uint64
		size            int
		finished, fault bool
	}{
		"complete":      {all, 100, true, false},
		"resent":        {slices.Concat(all[:9], all[5:]), 100, true, false},
		"last missing":  {slices.Concat(all[:1], all[:broadcasts-1]), 100, false, false},
		"first missing": {all[1:], 100, true, true},
		"swapped":       {slices.Concat([]uint64{1, 3, 2}, all[2:]), 100, true, true},
		"truncated":     {all, 99, true, true},
	} {
		r := receiver{size: 100}
		finished := false
		for _, seq := range c.seqs {
			payload := make([]byte, c.size)
			binary.LittleEndian.PutUint64(payload[sequenceOffset:], seq)
			finished = r.add(payload)
		}
		if finished != c.finished || (r.fault != nil) != c.fault {
			t.Errorf("%s: finished %t with the fault %v, want %t and %t", name, finished, r.fault, c.finished, c.fault)
		}
	}
}
