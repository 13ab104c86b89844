package quota

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// offer calls Allow on the first gateway once a millisecond, and returns how many publishes were allowed.
func (f *fleet) offer(d time.Duration) (allowed int) {
	for range d / time.Millisecond {
		if f.books[0].Allow("", 100) {
			allowed++
		}
		time.Sleep(time.Millisecond)
	}
	return allowed
}

func TestAllowDropsOnlyTheExcess(t *testing.T) {
	for l, n := range map[command.Limit]uint64{command.QuotaMessages: 100, command.QuotaBytes: 10_000} {
		withFleet(t, l, n, func(f *fleet) {
			if got := f.offer(100 * time.Millisecond); got != 100 {
				f.Errorf("%s: %d of a burst of one second's quota were allowed", l, got)
			}
			began := time.Now()
			f.offer(time.Second)
			if got := f.offer(5 * time.Second); got < 490 || got > 510 || time.Since(began) != 6*time.Second {
				f.Errorf("%s: %d publishes were allowed, want 500; %v have passed, want 6s", l, got, time.Since(began))
			}
			if !f.books[0].Allow("other", 100) {
				f.Errorf("%s: another tenant is refused", l)
			}
		})
	}
}

func TestAllowGetsItsPartOfTheRate(t *testing.T) {
	withFleet(t, command.QuotaMessages, 100, func(f *fleet) {
		const flood, idle = time.Millisecond, time.Hour
		f.flow(idle, flood)
		done := make(chan struct{})
		go func() {
			defer close(done)
			f.flow(idle, flood)
		}()
		time.Sleep(time.Second)
		if got := f.offer(5 * time.Second); got < 200 {
			f.Errorf("%d publishes were allowed while another gateway was busy, want about half of 500", got)
		}
		<-done
	})
}

func TestAllowLetsWaitingPublishersGoFirst(t *testing.T) {
	withFleet(t, command.QuotaMessages, 100, func(f *fleet) {
		done := make(chan int)
		go func() { done <- f.offer(6 * time.Second) }()
		time.Sleep(200 * time.Millisecond)
		if _, sum := f.flow(time.Millisecond); sum < 400 {
			f.Errorf("a publisher that waits sent %d messages during a flood, want most of 500", sum)
		}
		<-done
	})
}

// A gateway that has used its overdraft admits nothing for a moment when its part of the rate shrinks. It must
// still report its demand.
func TestAllowKeepsItsPartWhenAnotherGatewayGetsBusy(t *testing.T) {
	withFleet(t, command.QuotaMessages, 100, func(f *fleet) {
		f.offer(3 * time.Second)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
				_ = f.books[1].Pace(f.Context(), "", 100)
			}
		}()
		f.offer(5 * time.Second)
		if got := f.offer(5 * time.Second); got < 200 {
			f.Errorf("%d publishes were allowed, want about half of 500", got)
		}
		<-done
	})
}
