package gateway

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestANewerConnectEndsTheWait(t *testing.T) {
	for name, tt := range map[string]struct {
		client, user string
		waits        time.Duration
		want         error
	}{
		"it waits, too":     {"a", "ann", gatherMost, errSuperseded},
		"it leaves at once": {"a", "ann", 0, errSuperseded},
		"of another client": {"b", "ann", gatherMost, nil},
		"of another user":   {"a", "bob", gatherMost, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var g gathering
			wait := func(client, user string, d time.Duration) error {
				return g.wait(t.Context(), &command.Connect{Key: command.SessionKey{ClientID: client}, Username: user}, d)
			}
			older := make(chan error)
			go func() { older <- wait("a", "ann", gatherMost) }()
			synctest.Wait()
			if newer, got := wait(tt.client, tt.user, tt.waits), <-older; newer != nil || got != tt.want {
				t.Errorf("%s: the older CONNECT gets %v, the newer one %v", name, got, newer)
			}
			for key := range g.waiting.Range {
				t.Errorf("%s: %v is left", name, key)
			}
		})
	}
}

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
