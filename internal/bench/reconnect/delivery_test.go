package reconnect

import (
	"testing"
	"time"
)

func TestDeliveryIncludesLateAndMissingMessages(t *testing.T) {
	const s = time.Second
	acks := []ack{{Seq: 1, Sent: s}, {Seq: 2, Sent: 2 * s}, {Seq: 3, Sent: 3 * s}, {Seq: 4, Sent: 4 * s}, {Seq: 5, Sent: 6 * s}}
	w := &workers{start: time.Now(), arrivals: []arrival{{1, 4 * s}, {2, 4 * s}, {3, 9 * s}, {5, 9 * s}}}
	got := deliveryOf(acks, w.arrivalTimes(w.start.Add(s)), span{from: 2 * s, to: 5 * s}, 20*s)
	if want := (Latency{Count: 3, P50: 5000, P99: 16000, Max: 16000}); got != want {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
