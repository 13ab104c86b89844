package origin

import (
	"context"
	"errors"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// keyQueues keep the order of entries with the same key while a large payload
// is on its way. Entries with the same key wait; all others pass.
type keyQueues struct {
	spawn func(func())
	// failed has the keys of such entries that have failed since the pump last moved its cursor back.
	failed sync.Map

	mu      sync.Mutex
	waiting map[command.SessionKey][]func() // keys with an entry under way; guarded by mu
}

var errPredecessorFailed = errors.New("an earlier entry with the same key has failed")

// inOrder sends an entry after the earlier ones with its key, and reports whether it has already had its turn.
// A large entry can fail without a reset of its lanes, so its successors await its answer and fail with it (I4).
func (p *Pump) inOrder(ctx context.Context, key command.SessionKey, seq uint64, large bool, send func(answer func(error))) bool {
	return p.queues.run(key, large, func() {
		if _, failed := p.queues.failed.Load(key); failed {
			p.answered(seq, errPredecessorFailed)
			return
		}
		if !large {
			send(func(err error) { p.answered(seq, err) })
			return
		}
		answer := make(chan error, 1)
		send(func(err error) { answer <- err })
		var err error
		select {
		case err = <-answer:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			p.queues.failed.Store(key, true)
		}
		p.answered(seq, err)
	})
}

// isClear reports whether no earlier entry with the key is waiting or has failed. Only the pump's goroutine can end that.
func (c *keyQueues) isClear(key command.SessionKey) bool {
	c.mu.Lock()
	_, busy := c.waiting[key]
	c.mu.Unlock()
	_, failed := c.failed.Load(key) // a failure is stored before its key leaves waiting
	return !busy && !failed
}

// forgetFailures lets the failed keys be sent again, except those whose waiting entries have yet to fail.
func (c *keyQueues) forgetFailures() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.failed.Range {
		key, _ := k.(command.SessionKey)
		if _, busy := c.waiting[key]; !busy {
			c.failed.Delete(key)
		}
	}
}

// run calls fn at once if nothing with the same key is under way. A slow fn gets a goroutine of its
// own. If something is under way, fn is called after it. run returns false if fn was not called yet.
func (c *keyQueues) run(key command.SessionKey, slow bool, fn func()) bool {
	c.mu.Lock()
	queue, busy := c.waiting[key]
	switch {
	case busy:
		c.waiting[key] = append(queue, fn)
	case slow:
		if c.waiting == nil {
			c.waiting = map[command.SessionKey][]func(){}
		}
		c.waiting[key] = nil
		c.spawn(func() { c.drain(key, fn) })
	default:
		c.mu.Unlock()
		fn()
		return true
	}
	c.mu.Unlock()
	return false
}

// drain calls fn, and then the functions that have queued up behind it.
func (c *keyQueues) drain(key command.SessionKey, fn func()) {
	for fn != nil {
		fn()
		c.mu.Lock()
		if queue := c.waiting[key]; len(queue) > 0 {
			fn, c.waiting[key] = queue[0], queue[1:]
		} else {
			fn = nil
			delete(c.waiting, key)
		}
		c.mu.Unlock()
	}
}
