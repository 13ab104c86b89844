package split

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestSpoolKeepsTheStream(t *testing.T) {
	s := newSpool(spoolLimit)
	var want, got []byte
	for i, size := range []int{10, pieceBytes, 5 * pieceBytes, 1, 1000} {
		entry := bytes.Repeat([]byte{byte(i)}, size)
		s.add(uint64(i+1), entry)
		want = command.AppendFollowed(want, uint64(i+1), entry)
		if i == 2 { // the last piece is taken in part, and then grows
			for range 3 {
				piece, _ := s.take()
				got = append(got, piece...)
			}
		}
	}
	for {
		piece, err := s.take()
		if err != nil || len(piece) > 2*pieceBytes {
			t.Fatalf("a piece of %d bytes, %v", len(piece), err)
		}
		if piece == nil {
			break
		}
		got = append(got, piece...)
	}
	if left, _ := s.backlog(); !bytes.Equal(got, want) || left != 0 {
		t.Errorf("got %d of %d bytes, and %d are left", len(got), len(want), left)
	}
}

func TestFullSpoolEndsTheAttempt(t *testing.T) {
	s := newSpool(100)
	s.add(1, make([]byte, 60))
	s.add(2, make([]byte, 60))
	s.add(3, make([]byte, 1)) // it would fit, but the stream has a gap
	if piece, err := s.take(); piece != nil || !errors.Is(err, errSpoolFull) {
		t.Errorf("take: %d bytes, %v", len(piece), err)
	}
}

func TestSpoolAppliesBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSpool(16 * pieceBytes)
		delay := func(want time.Duration, when string) {
			t.Helper()
			began := time.Now()
			if s.admit(t.Context(), 1000); time.Since(began) != want {
				t.Errorf("%s an entry waits %v, want %v", when, time.Since(began), want)
			}
		}
		fill := func(pieces int) {
			for range pieces {
				s.add(1, make([]byte, pieceBytes))
			}
		}
		fill(4)
		delay(0, "early in the copy")
		fill(5)
		delay(maxDelay, "with a spool that is half full")
		time.AfterFunc(time.Millisecond, func() { s.confirm(1000 * copyRatio) })
		delay(time.Millisecond, "until the child confirms")
		delay(maxDelay, "without credit")
		for range 6 {
			_, _ = s.take()
		}
		delay(maxDelay, "while the child catches up")
		for range 3 {
			_, _ = s.take()
		}
		delay(0, "when the child has caught up")
	})
}
