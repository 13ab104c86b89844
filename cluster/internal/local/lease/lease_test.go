package lease

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestLeaseRunsFromTheSending_I5: a renewal whose answer took long extends the
// lease from when it was sent.
func TestLeaseRunsFromTheSending_I5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		if l.Held() {
			t.Fatal("a new lease is held")
		}
		sent := time.Now()
		time.Sleep(3 * time.Second)
		l.Extend(sent, 5*time.Second)
		time.Sleep(2*time.Second - time.Millisecond)
		if !l.Held() {
			t.Fatal("lost early")
		}
		time.Sleep(2 * time.Millisecond)
		if l.Held() {
			t.Fatal("still held 5 s after the renewal was sent")
		}
	})
}

// TestLeaseIsNotRevived_I5: an answer that comes when the lease has ended changes nothing.
func TestLeaseIsNotRevived_I5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		l.Extend(time.Now(), 5*time.Second)
		time.Sleep(4 * time.Second)
		sent := time.Now()
		if !l.Renew(sent, 5*time.Second) {
			t.Error("a lease that is held is not renewed")
		}
		time.Sleep(4900 * time.Millisecond)
		sent = time.Now()
		time.Sleep(200 * time.Millisecond)
		if l.Renew(sent, 5*time.Second) || l.Held() {
			t.Error("a lease that has ended is held again")
		}
	})
}
