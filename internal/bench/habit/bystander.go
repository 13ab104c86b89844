package habit

import (
	"fmt"
	"slices"
	"time"
)

const bystanderPause = 200 * time.Millisecond

// bystanders are quiet clients, one for each broker address, that publish to themselves.
type bystanders struct {
	*scene
	members []*client
	echoes  []chan struct{} // Each member has at most one message in flight.
	waits   []time.Duration // the longest of each member
	stop    chan struct{}
	stopped chan struct{}
}

// join connects the bystanders without a retry, so that a wrong address or password fails the run at once.
func (b *bystanders) join() {
	n := len(b.cfg.URLs)
	b.expect(n * int(b.cfg.Timeout/bystanderPause+1))
	b.waits, b.stop, b.stopped = make([]time.Duration, n), make(chan struct{}), make(chan struct{})
	for i, url := range b.cfg.URLs {
		echo := make(chan struct{}, 1)
		c, err := b.dial(url, fmt.Sprint("quiet", i), persistent, func(number int) {
			if number%n == i && b.arrive(number) {
				echo <- struct{}{}
			}
		})
		if err != nil {
			b.abort(fmt.Errorf("%s: %w", url, err))
			return
		}
		c.require(c.subscribe(1, c.name))
		b.members, b.echoes = append(b.members, c), append(b.echoes, echo)
	}
}

func (b *bystanders) run() {
	defer close(b.stopped)
	n := len(b.members)
	b.parallel(n, n, func(i int) {
		c := b.members[i]
		for number := i; number < b.expected; number += n {
			start := time.Now()
			if c.publish(c.name, delivery{qos: 1}, number, 1) {
				select {
				case <-b.echoes[i]:
				case <-c.conn.Done():
				}
			}
			b.waits[i] = max(b.waits[i], time.Since(start))
			select {
			case <-b.stop:
				return
			case <-time.After(bystanderPause):
			}
		}
	})
}

// finish gives the messages in flight the time d, and reports whether that was enough.
func (b *bystanders) finish(d time.Duration) bool {
	close(b.stop)
	select {
	case <-b.stopped:
		return true
	case <-time.After(d):
	case <-b.ctx.Done():
	}
	return false
}

func (b *bystanders) report(cut bool) Bystander {
	return Bystander{LongestWaitSeconds: seconds(slices.Max(b.waits)), Checks: b.checks(cut)}
}
