package gateway

import (
	"testing"
	"time"
)

func TestTurnsOfShards(t *testing.T) {
	for rate, round := range map[float64]time.Duration{1: gatherMost, 400: 80 * time.Millisecond} {
		begin := time.Unix(1e9, 0).Truncate(round)
		for shard := uint32(1); shard <= 8; shard++ {
			for now := begin; now.Sub(begin) < 3*round; now = now.Add(7 * time.Millisecond) {
				wait := untilTurn(now, shard, 8, rate)
				if at := now.Add(wait).Sub(begin) % round; wait < 0 || wait >= round || at != round*time.Duration(shard%8)/8 {
					t.Fatalf("%v/s, shard %d at %v: it waits %v", rate, shard, now.Sub(begin), wait)
				}
			}
		}
	}
	if wait := untilTurn(time.Unix(1e9, 1), 1, 8, 1e12); wait != 0 {
		t.Errorf("at a rate without practical limit it waits %v", wait)
	}
}
