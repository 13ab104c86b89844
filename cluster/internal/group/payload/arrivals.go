package payload

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Bring brings a payload to another node, part by part.
func (pc *Carrier) Bring(ctx context.Context, node string, id uint64, m *command.Message) error {
	head := wire.Uint(wire.Uint(nil, pc.Incarnation.Load()), id)
	return eachPart(m, func(index uint32, data []byte) error {
		_, err := pc.peers.Remote(ctx, node, wire.AskPart, append(wire.Uint(head[:len(head):len(head)], uint64(index)), data...))
		return err
	})
}

// arrivals are the payloads that other nodes have brought for messages that they are about to forward.
type arrivals struct {
	make func() (session.Spool, error)

	mu  sync.Mutex
	got map[arrivalKey]*arrival
}

type arrivalKey struct {
	from        string
	inc, upload uint64
}

type arrival struct {
	mu    sync.Mutex
	parts uint32 // guarded by mu
	size  uint64
	file  session.Spool
	heard atomic.Int64 // unix ms
}

// arrivalIdle is how long a payload waits for its next part or its message. The message follows at once,
// unless its node has ended.
const arrivalIdle = 10 * time.Minute

func newArrivals(create func() (session.Spool, error)) *arrivals {
	return &arrivals{make: create, got: map[arrivalKey]*arrival{}}
}

// answerPart takes a part.
func (a *arrivals) answerPart(from string, d *wire.Dec) error {
	key := arrivalKey{from: from, inc: d.Uint(), upload: d.Uint()}
	index := uint32(d.Uint())
	if d.Bad || len(d.B) == 0 || len(d.B) > command.PartSize {
		return wire.ErrMalformed
	}
	it := a.find(key, index == 0)
	if it == nil {
		return origin.ErrPayloadGone
	}
	it.mu.Lock()
	defer it.mu.Unlock()
	if index != it.parts {
		return wire.ErrMalformed
	}
	if it.file == nil {
		f, err := a.make()
		if err != nil {
			return err
		}
		it.file = f
	}
	if _, err := it.file.Write(d.B); err != nil {
		return fmt.Errorf("store a payload: %w", err)
	}
	it.parts++
	it.size += uint64(len(d.B))
	return nil
}

func (a *arrivals) find(key arrivalKey, begin bool) *arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now().UnixMilli()
	it := a.got[key]
	if it == nil && begin {
		for k, old := range a.got {
			if now-old.heard.Load() > arrivalIdle.Milliseconds() {
				delete(a.got, k)
			}
		}
		it = new(arrival)
		a.got[key] = it
	}
	if it != nil {
		it.heard.Store(now)
	}
	return it
}

// take gives a forwarded message its payload. It reports whether the whole payload has arrived.
func (a *arrivals) take(from string, inc uint64, m *command.Message) bool {
	if m.Body.Size == 0 {
		return true
	}
	key := arrivalKey{from, inc, m.Body.Upload}
	a.mu.Lock()
	it := a.got[key]
	delete(a.got, key)
	a.mu.Unlock()
	if it == nil {
		return false
	}
	it.mu.Lock()
	defer it.mu.Unlock()
	m.Content = it.file
	return it.size == m.Body.Size
}
