package flow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

var (
	errUnknown = errors.New("unknown error")
	errBusy    = &sink.BusyError{Err: errors.New("503")}
)

// pipeline is a queue of numbered messages with a bounded window, a target, and a keeper of dead letters.
type pipeline struct {
	sink.None
	t       *testing.T
	session *Session
	// target returns the outcome of a request. The session calls it, without the lock.
	target func(ctx context.Context, batch []int) error
	// inFlight bounds the unacknowledged messages, and topics is how many topics take turns.
	inFlight, topics int
	// marks makes the target reply to each message on its own, as a broker does.
	marks bool
	// filtered is nil, or selects the messages that the rule drops.
	filtered func(n int) bool

	mu                  sync.Mutex
	w                   *Window
	queued, sent, acked int
	requests            int
	stored, dead        []int
	settled             map[int]bool
}

func simulate(t *testing.T, batch int, test func(p *pipeline)) { simulateWaiting(t, batch, 0, test) }

// simulateWaiting lets each batch fill for a time. Without a wait, scheduling decides where the first batch ends.
func simulateWaiting(t *testing.T, batch int, wait time.Duration, test func(p *pipeline)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pipeline{t: t, inFlight: WindowSize, topics: 7, settled: map[int]bool{}}
		keys := &config.Connector{
			Batch:   config.Batch{Messages: batch, Bytes: 4 << 20, Wait: config.Duration(wait)},
			Timeout: config.Duration(30 * time.Second),
		}
		p.session = &Session{
			Connector: keys, Source: p, Sink: p, Dead: p, Brake: NewBrake(100), Counters: &Counters{Latency: p},
			Log: zap.NewNop(),
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { p.session.Run(ctx) })
		synctest.Wait()
		test(p)
	})
}

func (p *pipeline) Observe(float64) {}

func (p *pipeline) Open(_ context.Context, w *Window) (Feed, error) {
	p.w = w
	return p, nil
}

func (p *pipeline) Render(in *rule.Input) (any, error) {
	if n := in.Receipt.(int); p.filtered != nil && p.filtered(n) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.settled[n] = true
		return nil, ErrFiltered
	}
	return in.Receipt, nil
}

func (p *pipeline) publish(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.queued += n; p.sent < min(p.queued, p.acked+p.inFlight); p.sent++ {
		p.w.Put(&message.Message{Topic: strconv.Itoa(p.sent % p.topics), Receipt: p.sent, Time: time.Now()})
	}
}

func (p *pipeline) Ack(batch []*message.Message) {
	p.mu.Lock()
	for _, m := range batch {
		if m.Receipt != p.acked || !p.settled[p.acked] {
			p.t.Errorf("message %d is acknowledged out of order or too early", m.Receipt)
		}
		p.acked++
	}
	p.mu.Unlock()
	p.publish(0)
}

func (p *pipeline) Store(ctx context.Context, records []*sink.Record) (failed error) {
	if p.marks && len(records) > 1 {
		for i, r := range records {
			failed = cmp.Or(failed, r.Mark(p.Store(ctx, records[i:i+1])))
		}
		return failed
	}
	time.Sleep(time.Millisecond)
	var batch []int
	for _, r := range records {
		batch = append(batch, r.Data.(int))
	}
	err := p.target(ctx, batch)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.requests++; err == nil {
		p.stored = append(p.stored, batch...)
		for _, n := range batch {
			p.settled[n] = true
		}
	}
	return err
}

func (p *pipeline) Keep(_ context.Context, letters []Letter) ([]Letter, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range letters {
		p.dead, p.settled[l.Receipt.(int)] = append(p.dead, l.Receipt.(int)), true
	}
	return nil, nil
}

// expect lets time pass. Then all messages must be acknowledged, and exactly the bad ones be dead letters.
// The last message that the target has received of each topic must be the newest one.
func (p *pipeline) expect(within time.Duration, bad func(n int) bool) {
	p.t.Helper()
	time.Sleep(within)
	p.mu.Lock()
	defer p.mu.Unlock()
	var want []int
	for n := range p.queued {
		if bad(n) {
			want = append(want, n)
		}
	}
	stored, status := int(p.session.Counters.Stored.Load()), p.session.Status()
	filtered := int(p.session.Counters.Filtered.Load())
	if p.acked != p.queued || !slices.Equal(p.dead, want) || stored+filtered != p.queued-len(want) ||
		status.State != Running || status.Error != "" {
		p.t.Errorf("%d of %d acknowledged, %d stored, %+v, dead letters %v, want %v",
			p.acked, p.queued, stored, status, p.dead, want)
	}
	last, newest := map[int]int{}, map[int]int{}
	for _, n := range p.stored {
		last[n%p.topics], newest[n%p.topics] = n, max(n, newest[n%p.topics])
	}
	if fmt.Sprint(last) != fmt.Sprint(newest) {
		p.t.Errorf("the topics end with %v, want %v", last, newest)
	}
}

func none(int) bool { return false }

func oneIn(period int) func(int) bool { return func(n int) bool { return n%period == 3 } }

// failing is a target that fails each batch with a bad message.
func failing(bad func(int) bool, err error) func(context.Context, []int) error {
	return func(ctx context.Context, batch []int) error {
		if !slices.ContainsFunc(batch, bad) {
			return nil
		}
		if errors.Is(err, context.DeadlineExceeded) {
			<-ctx.Done()
		}
		return err
	}
}

func TestOnlyBadMessagesBecomeDeadLetters(t *testing.T) {
	burst := func(n int) bool { return n >= 100 && n < 190 }
	for name, c := range map[string]struct {
		batch, messages int
		bad             func(int) bool
		err             error
		within          time.Duration
	}{
		"1 % in batches":   {500, 10_000, oneIn(100), errUnknown, 2 * time.Minute},
		"1 % one by one":   {1, 10_000, oneIn(100), errUnknown, 2 * time.Minute},
		"10 %":             {500, 1000, func(n int) bool { return n%10 == 3 && n < 950 }, errUnknown, time.Minute},
		"a series":         {500, 1000, burst, errUnknown, 5 * time.Minute},
		"busy for ever":    {500, 1000, oneIn(100), errBusy, 15 * time.Minute},
		"refused for ever": {500, 1000, oneIn(100), sink.Refuse(errUnknown), 15 * time.Minute},
		"ambiguous":        {1, 1000, oneIn(100), sink.Ambiguous(errUnknown), 2 * time.Minute},
		"timeout":          {500, 100, oneIn(100), context.DeadlineExceeded, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.batch, func(p *pipeline) {
				p.target = failing(c.bad, c.err)
				p.publish(c.messages)
				p.expect(c.within, c.bad)
			})
		})
	}
}

func TestOutageCausesNoDeadLetter(t *testing.T) {
	for name, err := range map[string]error{
		"unknown": errUnknown, "busy": errBusy, "refused": sink.Refuse(errUnknown), "ambiguous": sink.Ambiguous(errUnknown),
		"unreachable": sink.Unreachable(errUnknown), "timeout": context.DeadlineExceeded,
	} {
		for _, outage := range []time.Duration{2 * time.Minute, 3 * time.Hour} {
			t.Run(fmt.Sprint(name, " for ", outage), func(t *testing.T) {
				simulate(t, 500, func(p *pipeline) {
					end := time.Now().Add(outage)
					p.target = failing(func(n int) bool { return time.Now().Before(end) }, err)
					p.publish(2000)
					p.expect(outage+time.Minute, none)
					if most := 100 + 3*int(outage/longestPause); p.requests > most {
						t.Errorf("%d requests, want at most %d", p.requests, most)
					}
					ordered := sink.IsUnreachable(err) || temporary(err) && outage < longPatience
					if len(p.stored) > 2001 || ordered && !slices.IsSorted(p.stored) {
						t.Errorf("%d stored, in order: %t", len(p.stored), slices.IsSorted(p.stored))
					}
				})
			})
		}
	}
}

// flapping returns targets that are up or down whatever the message is. Each gets the number of the request.
func flapping() map[string]func(request int, age time.Duration) (up bool) {
	var next time.Duration
	return map[string]func(int, time.Duration) bool{
		"every second request": func(n int, _ time.Duration) bool { return n%2 == 0 },
		"every fifth request":  func(n int, _ time.Duration) bool { return n%5 == 0 },
		"half at random":       func(int, time.Duration) bool { return rand.IntN(2) == 0 },
		"a fifth at random":    func(int, time.Duration) bool { return rand.IntN(5) == 0 },
		"one second in seven":  func(_ int, age time.Duration) bool { return age%(7*time.Second) > 6*time.Second },
		"once in an outage":    func(n int, age time.Duration) bool { return n == 15 || age > 2*time.Hour },
		"rate limit": func(_ int, age time.Duration) bool {
			up := age >= next
			if up {
				next = age + 10*time.Second
			}
			return up
		},
	}
}

func TestFlappingCausesNoDeadLetter(t *testing.T) {
	for _, batch := range []int{1, 500} {
		for name, up := range flapping() {
			t.Run(fmt.Sprint(name, " in batches of ", batch), func(t *testing.T) {
				simulate(t, batch, func(p *pipeline) {
					began, request := time.Now(), 0
					p.target = func(context.Context, []int) error {
						if request++; up(request, time.Since(began)) {
							return nil
						}
						return errUnknown
					}
					const messages = 100
					p.publish(messages)
					if p.expect(24*time.Hour, none); p.requests > 150*messages || len(p.stored) > 4*messages {
						t.Errorf("%d requests stored %d messages", p.requests, len(p.stored))
					}
				})
			})
		}
	}
}

func TestRecoveryAtAnyAttemptCausesNoDeadLetter(t *testing.T) {
	for failures := range 30 {
		simulate(t, 1, func(p *pipeline) {
			request := 0
			p.target = failing(func(int) bool { request++; return request <= failures }, errUnknown)
			p.topics = 1
			p.publish(2)
			p.expect(time.Hour, none)
		})
	}
}

func TestBadMessagesAtAnUnreliableTarget(t *testing.T) {
	simulate(t, 500, func(p *pipeline) {
		p.target = failing(func(n int) bool { return oneIn(100)(n) || rand.IntN(10) == 0 }, errUnknown)
		p.publish(1000)
		p.expect(2*time.Hour, oneIn(100))
	})
}

func TestMessageThatCrashesTheTarget(t *testing.T) {
	for _, meanwhile := range []error{sink.Unreachable(errUnknown), errBusy} {
		simulate(t, 500, func(p *pipeline) {
			var back time.Time
			p.target = func(_ context.Context, batch []int) error {
				if time.Now().Before(back) {
					return meanwhile
				}
				if slices.Contains(batch, 3) {
					back = time.Now().Add(10 * time.Second)
					return errUnknown
				}
				return nil
			}
			p.publish(200)
			p.expect(3*time.Hour, oneIn(1000))
		})
	}
}

func TestShortageForSomeMessagesIsWaitedFor(t *testing.T) {
	simulate(t, 500, func(p *pipeline) {
		end := time.Now().Add(4 * time.Minute)
		p.target = failing(func(n int) bool { return n%7 == 3 && time.Now().Before(end) }, errBusy)
		p.publish(1000)
		p.expect(5*time.Minute, none)
	})
}

func TestBatchShrinksUntilItPassesAndGrowsAgain(t *testing.T) {
	simulate(t, 500, func(p *pipeline) {
		end, largest := time.Now().Add(time.Minute), 0
		p.target = func(_ context.Context, batch []int) error {
			if len(batch) > 40 && time.Now().Before(end) {
				return errBusy
			}
			largest = max(largest, len(batch))
			return nil
		}
		p.publish(1000)
		p.expect(time.Minute, none)
		p.publish(10_000)
		if p.expect(time.Second, none); largest != 500 || !slices.IsSorted(p.stored) {
			t.Errorf("the largest batch had %d messages, in order: %t", largest, slices.IsSorted(p.stored))
		}
	})
}

func TestQuietSourceIsNotDelayedByABadMessage(t *testing.T) {
	simulate(t, 500, func(p *pipeline) {
		p.target = failing(oneIn(100), errUnknown)
		p.publish(4)
		time.Sleep(time.Hour)
		if status := p.session.Status(); status.State != Waiting || status.Held != 1 {
			t.Errorf("without a later message: %+v", status)
		}
		p.publish(1)
		time.Sleep(time.Second)
		status := p.session.Status()
		if n := p.session.Counters.Stored.Load(); n != 4 || !strings.Contains(status.Error, "later ones succeed") {
			t.Errorf("%d stored, %+v", n, status)
		}
		p.expect(10*time.Minute, oneIn(100))
	})
}

func TestSmallWindowIsNotBlocked(t *testing.T) {
	simulate(t, 500, func(p *pipeline) {
		p.target, p.inFlight = failing(oneIn(10), errUnknown), 2
		p.publish(30)
		p.expect(time.Hour, oneIn(10))
	})
}

func TestSkip(t *testing.T) {
	simulate(t, 500, func(p *pipeline) {
		bad := func(n int) bool { return n < 2 }
		p.target = failing(bad, errBusy)
		if _, err := p.session.Skip(p.t.Context()); !errors.Is(err, ErrNotFailing) {
			t.Errorf("an idle session: %v", err)
		}
		p.publish(5)
		time.Sleep(time.Minute)
		for n := range 2 {
			l, err := p.session.Skip(p.t.Context())
			if err != nil || l.Receipt != n || l.Reason != "skipped by an operator: 503" {
				t.Fatalf("skipped %+v: %v", l, err)
			}
		}
		if l, err := p.session.Skip(p.t.Context()); !errors.Is(err, ErrNotFailing) {
			t.Errorf("a good message: %+v, %v", l, err)
		}
		p.expect(time.Second, bad)
	})
}

func TestBrakeGoesByTheShareOfDeadLetters(t *testing.T) {
	// A capital letter is a dead letter of that topic, and a small one a stored message.
	for pattern, want := range map[string]bool{
		"A": true, "AB": true, "ABc": true, "AAa": true,
		"Aa": false, "ABCaabc": false, "bAAAAAAAAAAAAAAAAAAAA": false,
	} {
		b, now := NewBrake(10), time.Now()
		for _, c := range strings.Repeat(pattern, 50) {
			if topic := strings.ToLower(string(c)); topic == string(c) {
				b.stored(now, topic)
			} else {
				b.allow(now, topic, errUnknown)
			}
		}
		if b.Engaged() != want {
			t.Errorf("%s: engaged is %t", pattern, b.Engaged())
		}
	}
}
