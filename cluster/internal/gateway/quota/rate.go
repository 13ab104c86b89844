package quota

import (
	"context"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// rateLimits are the quotas of account.rates.
var rateLimits = [...]command.Limit{command.QuotaMessages, command.QuotaBytes}

const (
	// burst is the time for which a rate may be saved up.
	burst = 250 * time.Millisecond
	// overdraft is the time for which publishes that cannot wait may draw on the rate in advance.
	overdraft = time.Second
	// lookAgain is how soon a publisher that waits notices another rate.
	lookAgain = 250 * time.Millisecond
	// starvedDemand is reported while publishers wait: nobody knows how much they would send.
	starvedDemand = 1 << 53
)

// rate is this gateway's part of a rate. A publish draws a ticket, and goes on when all before it are paid.
// It does not wait for its own size, or a large message could never pass.
type rate struct {
	mu          sync.Mutex
	perSecond   float64 // 0: no limit
	taken, paid float64
	at          time.Time // when paid was right
	void        []voided  // in the order of their tickets
	waitedAt    time.Time // when a publisher last had to wait

	// Since the last report:
	since     time.Time
	takenThen float64
	dropped   float64 // what publishes that cannot wait have asked for in vain
	starved   bool
}

// voided is a ticket that was given up. It is paid when its turn comes, so that those before it gain nothing.
type voided struct{ ticket, size float64 }

func (r *rate) payLocked() {
	now := time.Now()
	if r.perSecond == 0 {
		r.paid = r.taken
	}
	r.paid += r.perSecond * now.Sub(r.at).Seconds()
	for ; len(r.void) > 0 && r.void[0].ticket <= r.paid; r.void = r.void[1:] {
		r.paid += r.void[0].size
	}
	r.paid = min(r.paid, r.taken+r.perSecond*burst.Seconds())
	r.at = now
}

func (r *rate) set(perSecond float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.payLocked()
	r.perSecond = perSecond
}

// take draws a ticket, and reports whether its holder must wait.
func (r *rate) take(n int) (ticket float64, wait bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.payLocked()
	ticket = r.taken
	r.taken += float64(n)
	return ticket, ticket > r.paid
}

// refund pays for a publish that was given up. Clients that try again would else pile up a debt for ever.
func (r *rate) refund(ticket float64, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := sort.Search(len(r.void), func(i int) bool { return r.void[i].ticket > ticket })
	r.void = slices.Insert(r.void, i, voided{ticket, float64(n)})
	r.payLocked()
}

// pause returns how long the holder of a ticket sleeps before it asks again, or 0 if it may go on.
func (r *rate) pause(ticket float64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.payLocked(); ticket <= r.paid {
		return 0
	}
	r.starved, r.waitedAt = true, r.at
	return time.Duration(min((ticket-r.paid)/r.perSecond*float64(time.Second), float64(lookAgain))) + time.Microsecond
}

// hasRoom reports whether a publish that cannot wait may draw a ticket. It gets no overdraft while other
// publishers wait, because each of their messages would have to wait until that is paid.
func (r *rate) hasRoom() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.payLocked()
	if r.at.Sub(r.waitedAt) < overdraft {
		return r.taken <= r.paid
	}
	return r.taken <= r.paid+r.perSecond*overdraft.Seconds()
}

// drop counts a dropped publish as demand, so that the leader gives this gateway a larger part of the rate.
func (r *rate) drop(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropped += float64(n)
}

// demand returns what was asked for in a second since the last call.
func (r *rate) demand() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.payLocked()
	used := (r.taken - r.takenThen + r.dropped) / max(r.at.Sub(r.since), reportEvery/2).Seconds()
	if r.starved && r.taken > r.paid {
		used = starvedDemand
	}
	r.since, r.takenThen, r.dropped, r.starved = r.at, r.taken, 0, false
	return uint64(math.Ceil(used))
}

// Take implements session.Seat.
func (a *account) Take(bytes int) func(context.Context) error {
	var tickets [len(rateLimits)]float64
	limits, waits := a.Limits(), false
	for i, n := range [...]int{1, bytes} {
		if limits[rateLimits[i]] == 0 {
			continue
		}
		if ticket, wait := a.rates[i].take(n); wait {
			tickets[i], waits = ticket, true
			a.reached(rateLimits[i])
		}
	}
	if !waits {
		return nil
	}
	return a.waitFor(tickets, bytes)
}

// allow is Take for a publish that cannot wait. It counts a refusal if a rate has no room.
func (a *account) allow(bytes int) bool {
	limits, sizes, allowed := a.Limits(), [...]int{1, bytes}, true
	for i, l := range rateLimits {
		if allowed && limits[l] != 0 && !a.rates[i].hasRoom() {
			allowed = false
			_ = a.refuse(l) // the caller has the code
		}
	}
	for i, l := range rateLimits {
		switch {
		case limits[l] == 0:
		case allowed:
			a.rates[i].take(sizes[i])
		default:
			a.rates[i].drop(sizes[i])
		}
	}
	return allowed
}

func (a *account) waitFor(tickets [len(rateLimits)]float64, bytes int) func(context.Context) error {
	return func(ctx context.Context) error {
		for i, ticket := range tickets {
			for d := a.rates[i].pause(ticket); d > 0; d = a.rates[i].pause(ticket) {
				if err := local.Sleep(ctx, d); err != nil {
					a.rates[0].refund(tickets[0], 1)
					a.rates[1].refund(tickets[1], bytes)
					return err
				}
			}
		}
		return nil
	}
}
