package session

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// suspensionTime is how long a denied subscription waits for a rule that allows it again.
const suspensionTime = 24 * time.Hour

// errStreamAllowed ends a connection, because a stream's reader returns to its stored position only at a CONNECT.
var errStreamAllowed = errors.New("the ACL allows a suspended subscription to a stream again")

// filterChange lists the filters of a session for which a review has found a step to be due.
type filterChange struct{ suspend, resume, lapse []string }

func (f *filterChange) isEmpty() bool { return len(f.suspend)+len(f.resume)+len(f.lapse) == 0 }

func lapsesAt(sub *command.Subscription) time.Time {
	return time.UnixMilli(sub.SuspendedAt).Add(suspensionTime)
}

// reviewSuspendedLocked adds the suspended filters that the rights allow, and those whose time is over. A filter stays
// suspended for as long as the authorizer has not decided about it.
func (c *Conn) reviewSuspendedLocked(r *enforced, change *filterChange) {
	if c.scheduler.suspensions == nil {
		return
	}
	p := c.params.ident.permits
	for filter, sub := range c.scheduler.suspensions.subs {
		switch {
		case p != nil && p.held[filter] != nil && p.held[filter].Result == authorizer.Unknown && p.delegated(r, p.held[filter]):
		case c.deps.keepsLocked(r, filter, sub.QoS):
			change.resume = append(change.resume, filter)
		case !c.srv.cfg.Clock().Before(lapsesAt(sub)):
			change.lapse = append(change.lapse, filter)
		}
	}
}

// scheduleLapseLocked repeats the review when the next suspension has lasted its time.
func (c *Conn) scheduleLapseLocked() {
	s := c.scheduler.suspensions
	if s.stopTimer(); s == nil || len(s.subs) == 0 || c.life.isClosing() {
		return
	}
	next := suspensionTime
	for _, sub := range s.subs {
		next = min(next, lapsesAt(sub).Sub(c.srv.cfg.Clock()))
	}
	s.timer = time.AfterFunc(max(next, time.Second), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reviewAgainLocked()
	})
}

// finishReview applies what the review of an established connection has found. MQTT has no packet that tells the client.
func (c *Conn) finishReview(change filterChange) {
	defer c.life.exited()
	defer c.releaseFilters()
	defer c.deps.guard("review")
	for _, f := range change.suspend {
		c.srv.notAllowed(askSubscribe, &c.params.ident, f)
	}
	err := errStreamAllowed
	if !slices.ContainsFunc(change.resume, router.IsStream) {
		err = c.changeFilters(c.life.ctx, &change)
	}
	if err != nil {
		c.life.close(causeOfError(err, "the subscriptions of the session have changed with the ACL"))
	}
}

// changeFilters commits the steps of a change, and makes the connection follow. The caller has taken the filters, and
// must close the connection after an error.
func (c *Conn) changeFilters(ctx context.Context, change *filterChange) error {
	err := c.commitStep(ctx, command.Suspend, change.suspend, func(filters []string, subs []command.Subscription) {
		for i := range subs {
			c.scheduler.beginSuspension(&subs[i])
		}
		c.scheduler.unsubscribed(filters)
		for _, f := range filters {
			c.removeLocal(f)
			c.report.unsubscribed(f, "the ACL denies it")
		}
	})
	if err != nil {
		return err
	}
	err = c.commitStep(ctx, command.Resume, change.resume, func(filters []string, subs []command.Subscription) {
		for _, f := range filters {
			c.scheduler.endSuspension(f)
		}
		for i := range subs {
			c.addLocal(&subs[i], false)
			c.report.subscribed(subs[i].Filter, subs[i].QoS, "the ACL allows it again")
		}
	})
	if err != nil {
		return err
	}
	return c.commitStep(ctx, command.Lapse, change.lapse, func(filters []string, _ []command.Subscription) {
		for _, f := range filters {
			c.scheduler.endSuspension(f)
			c.report.unsubscribed(f, "the ACL has denied it for a day")
		}
	})
}

// commitStep commits one step for filters, in as many commands as they need, and calls done after each.
func (c *Conn) commitStep(ctx context.Context, step command.SuspensionStep, filters []string, done func([]string, []command.Subscription)) error {
	slices.Sort(filters)
	for len(filters) > 0 {
		n := part(len(filters), func(i int) string { return filters[i] })
		ctx, cancel := context.WithTimeout(ctx, c.srv.cfg.SubscribeTimeout)
		subs, err := c.srv.be.Sessions.ChangeSuspension(ctx, c.params.ref, step, filters[:n])
		cancel()
		if err != nil {
			return err
		}
		done(filters[:n], subs)
		filters = filters[n:]
	}
	return nil
}
