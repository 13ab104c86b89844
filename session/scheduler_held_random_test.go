package session

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// laggingShard is the Inbox of a heldRig, with a replica that applies each entry after a random time.
type laggingShard struct {
	*heldRig
	lock    sync.Mutex
	random  *rand.Rand
	notices []command.WeakNotice // by entry
	applied int
	version uint64
}

func (s *laggingShard) roll(n int) int {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.random.IntN(n)
}

// delay is usually short, and sometimes longer than a reconnect.
func (s *laggingShard) delay() {
	time.Sleep(time.Duration(1+s.roll(1000<<s.roll(6))) * time.Microsecond)
}

// replica returns the entries that the replica has, and the number of committed ones.
func (s *laggingShard) replica() (applied []Delivery, committed int) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.entries[:s.applied], len(s.entries)
}

func (s *laggingShard) SyncInbox(context.Context, command.SessionRef) error {
	s.delay()
	for applied, committed := s.replica(); len(applied) < committed; applied, _ = s.replica() {
		s.delay()
	}
	return nil
}

func (s *laggingShard) Fetch(_ context.Context, _ command.SessionRef, cursor uint64, most, _ int) (Page, error) {
	s.delay()
	applied, _ := s.replica()
	defer s.delay()
	if len(applied) == 0 {
		return Page{Next: cursor}, nil
	}
	from := int(max(cursor, 1)) - 1
	to := min(from+most, len(applied))
	return Page{Deliveries: slices.Clone(applied[from:to]), Next: uint64(to + 1), WeakEnd: uint64(len(applied) + 1)}, nil
}

func (s *laggingShard) store(m *command.Message) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.version++
	m.Version = s.version
	s.notices = append(s.notices, s.commit(m))
}

// apply lets the replica catch up, and passes on the notices.
func (s *laggingShard) apply() {
	s.lock.Lock()
	notices := s.notices[s.applied:]
	s.applied = len(s.notices)
	s.lock.Unlock()
	for _, n := range notices {
		s.scheduler.noteWeak(n, 0, false)
	}
}

// publish sends the values from first to last as a gateway does. Each is confirmed before the next one starts.
func (s *laggingShard) publish(publisher, topic string, first, last int) {
	epoch, viaShard := uint64(2), uint64(0)
	for i := first; i <= last; i++ {
		if s.roll(3) == 0 {
			epoch, viaShard = epoch+1, 0
		}
		m := versioned(publisher, topic, fmt.Sprintf("%s%s_%03d", publisher, topic, i), 0)
		if viaShard > 0 || s.roll(3) == 0 {
			viaShard++
			s.store(ordered(m, epoch, viaShard))
			s.delay()
			s.scheduler.announce(m)
		} else {
			f := new(fanout)
			f.out.fanout = f
			f.out.init(ordered(m, epoch, 0), 0, false, nil)
			s.scheduler.push(&f.out)
		}
		s.delay()
	}
}

// pump sends one page. It often stands still first, as it does while the in-flight window is full.
func (s *laggingShard) pump() {
	if s.roll(4) == 0 {
		time.Sleep(time.Duration(s.roll(100)) * time.Millisecond)
	}
	s.mu.Lock()
	cursor := s.scheduler.inbox.cursor
	s.mu.Unlock()
	page, _ := s.Fetch(s.t.Context(), command.SessionRef{}, cursor, 1+s.roll(30), 0)
	s.scheduler.sendPage(&page, 0)
}

func (s *laggingShard) run(sources [][2]string, values int) {
	first := s.roll(2)
	if first == 1 {
		for _, source := range sources {
			s.store(ordered(versioned(source[0], source[1], source[0]+source[1]+"_000", 0), 1, 1))
		}
		s.applied = len(sources)
		s.resume()
	}
	var publishers, background sync.WaitGroup
	ctx, stop := context.WithCancel(s.t.Context())
	for _, step := range []func(){s.pump, func() { s.delay(); s.apply() }} {
		background.Go(func() {
			for ctx.Err() == nil {
				step()
			}
		})
	}
	for _, source := range sources {
		publishers.Go(func() { s.publish(source[0], source[1], first, values-1) })
	}
	publishers.Wait()
	time.Sleep(3 * time.Second)
	stop()
	background.Wait()
	synctest.Wait()
}

func TestRandomDelaysNeitherLoseNorReorderQoS0_I4(t *testing.T) {
	const values = 20
	sources := [][2]string{{"p", "a"}, {"q", "a"}, {"p", "b"}}
	for seed := uint64(0); seed < 100 && !t.Failed(); seed++ {
		withHeldRig(t, func(r *heldRig) {
			s := &laggingShard{heldRig: r, random: rand.New(rand.NewPCG(seed, 0))}
			r.scheduler.be.Inbox = s
			s.run(sources, values)
			sent := r.sent()
			for _, source := range sources {
				prefix := "<" + source[0] + source[1]
				got := slices.DeleteFunc(slices.Clone(sent), func(v string) bool { return !strings.HasPrefix(v, prefix) })
				if !slices.IsSorted(got) || len(got) != values || len(slices.Compact(slices.Clone(got))) != values {
					r.t.Errorf("seed %d: the client got %v, want %d values in order", seed, got, values)
				}
			}
		})
	}
}
