package main

import (
	"encoding/json"
	"testing"
	"time"
)

func TestSummarize(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(100+second, 0) }
	stays, moves := &stream{}, &stream{moves: true}
	check := func(end int64, want string) {
		t.Helper()
		got, err := json.Marshal(summarize([]*stream{stays, moves}, at(0), at(end)))
		if err != nil || string(got) != want {
			t.Errorf("after %d s:\n got %s, %v\nwant %s", end, got, err, want)
		}
	}

	// A message from before the failure is no sign of recovery.
	for _, s := range []*stream{stays, moves} {
		s.ack(s.send(at(-1)), at(1))
	}
	moves.receive(0, at(1))
	check(3, `{"acks_s":null,"moved_s":null,"suback_s":null,"longest_gap_s":2,"acked":2,"undelivered":1}`)

	// The slowest stream counts. A message without a PUBACK is not lost, and a duplicate changes nothing.
	stays.ack(stays.send(at(1)), at(2))
	stays.receive(1, at(2))
	stays.suback(at(4))
	moves.send(at(1))
	moves.ack(moves.send(at(4)), at(5))
	moves.receive(2, at(6))
	moves.receive(2, at(7))
	check(5, `{"acks_s":5,"moved_s":6,"suback_s":4,"longest_gap_s":4,"acked":4,"undelivered":1}`)
}
