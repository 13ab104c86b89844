package split

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// spoolLimit bounds the entries that wait in memory for the child. The attempt is aborted above it.
	spoolLimit = 256 << 20
	// pieceBytes is how much of the spool one Follow command carries, unless one entry is larger.
	pieceBytes = 256 << 10
	// maxDelay bounds the backpressure on one entry. At this delay the parent still admits 10 MB/s, so that
	// full lanes drain before their publishers time out (I37).
	maxDelay = 50 * time.Millisecond
	// Under backpressure the parent admits one byte for this many bytes that the child confirms.
	copyRatio, followRatio = 8, 2
)

// spool is the stream of the entries that the parent has applied since its capture, as far as the child lacks
// it. One goroutine adds, one takes, and one is admitted.
type spool struct {
	limit     int
	confirmed chan struct{} // capacity 1: the credit has risen

	mu        sync.Mutex
	pieces    [][]byte
	size      int
	overflown bool
	following bool // the copy is complete
	credit    int  // bytes that the parent may admit under backpressure
}

func newSpool(limit int) *spool { return &spool{limit: limit, confirmed: make(chan struct{}, 1)} }

// add appends an entry. It runs on the apply goroutine.
func (s *spool) add(index uint64, entry []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overflown || s.size+len(entry) > s.limit {
		s.overflown, s.pieces, s.size = true, nil, 0
		return
	}
	if n := len(s.pieces); n == 0 || len(s.pieces[n-1]) >= pieceBytes {
		s.pieces = append(s.pieces, nil)
	}
	last := &s.pieces[len(s.pieces)-1]
	s.size -= len(*last)
	*last = command.AppendFollowed(*last, index, entry)
	s.size += len(*last)
}

// take removes the next bytes of the stream. It returns nil if there are none.
func (s *spool) take() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overflown {
		return nil, errSpoolFull
	}
	s.following = true
	if len(s.pieces) == 0 {
		return nil, nil
	}
	piece := s.pieces[0]
	if len(piece) > 2*pieceBytes {
		piece, s.pieces[0] = piece[:pieceBytes], piece[pieceBytes:]
	} else {
		s.pieces[0], s.pieces = nil, s.pieces[1:]
	}
	s.size -= len(piece)
	return piece, nil
}

// backlog returns the bytes that wait.
func (s *spool) backlog() (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overflown {
		return 0, errSpoolFull
	}
	return s.size, nil
}

// confirm records that the child has committed bytes of the copy or of the stream.
func (s *spool) confirm(bytes int) {
	s.mu.Lock()
	ratio := copyRatio
	if s.following {
		ratio = followRatio
	}
	s.credit = min(s.credit+bytes/ratio, pieceBytes)
	s.mu.Unlock()
	select {
	case s.confirmed <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// admit delays an entry of the parent while the child is behind: during the copy when the spool is half full,
// and afterwards while it holds more than one piece.
func (s *spool) admit(ctx context.Context, bytes int) {
	var late <-chan time.Time
	for !s.spend(bytes) {
		if late == nil {
			late = time.After(maxDelay)
		}
		select {
		case <-s.confirmed:
		case <-late:
			return
		case <-ctx.Done():
			return
		}
	}
}

// spend reports whether an entry may be proposed now.
func (s *spool) spend(bytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size <= pieceBytes || !s.following && s.size <= s.limit/2 {
		return true
	}
	if s.credit <= 0 {
		return false
	}
	s.credit -= bytes
	return true
}
