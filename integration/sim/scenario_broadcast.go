package sim

import (
	"fmt"
	"time"
)

// newFleet returns sessions that share a filter and are mostly offline, if the run uses broadcast logs. At least two
// of them start in the same shard.
func (w *World) newFleet() (fleet []*subscriber) {
	if w.opt.mix.broadcastThreshold == 0 {
		return nil
	}
	for i := range 3 {
		s := w.newSubscriber(fmt.Sprint("s-fleet-", i), "q/+/p2-1", 2)
		s.life, s.absence, s.receiveMax = time.Second, 8*time.Second, 8
		fleet = append(fleet, s)
	}
	return fleet
}

// stayAway keeps a subscriber offline for a while, and notes whether broadcast logs have entries then.
func (s *subscriber) stayAway(settle <-chan struct{}) {
	s.pause(settle, s.absence/4, s.absence)
	for _, n := range s.w.runningNodes() {
		for _, r := range n.Groups.Replicas() {
			if r.State.Stats().BroadcastEntries > 0 {
				s.w.usedLogs.Store(true)
			}
		}
	}
}
