package msgtime

import (
	"testing"
	"testing/synctest"
	"time"
)

// A delay that is too high by a fraction of a millisecond would drop a message that follows a CONNACK.
func TestStampNeverOverstatesADelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender := start("sender", hour)
		time.Sleep(130 * time.Microsecond)
		receiver := start("receiver", 0)
		time.Sleep(900 * time.Microsecond)
		receiver.Read("sender", func() ([]byte, error) { return sender.Answer(t.Context(), nil) })
		for delay := time.Duration(0); delay < 20*time.Millisecond; delay += 370 * time.Microsecond {
			sent := sender.Stamp()
			time.Sleep(delay)
			got := time.Duration(receiver.StampOf("sender").Since(sent)) * time.Millisecond
			if got > delay || got < delay-5*time.Millisecond {
				t.Fatalf("a delay of %v is measured as %v", delay, got)
			}
		}
		if got := receiver.StampOf("sender").Since(start("sender", 0).Stamp()); got != 0 {
			t.Fatalf("a stamp of the node's next process is %d ms old", got)
		}
	})
}
