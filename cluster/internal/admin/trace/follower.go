package trace

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

const (
	// rpcTimeout bounds a poll, apart from its wait for a record.
	rpcTimeout = 2 * time.Second
	// retryEvery is the pause after a poll that failed.
	retryEvery = 200 * time.Millisecond
)

// follower keeps the capture of one node alive, and passes its records to the reader.
type follower struct {
	*stream
	node string
	// id names the capture. A replacement gets a new one, so that a late poll cannot acknowledge its records.
	id     string
	opened bool
	after  uint64
	// missing is the reason that the reader was given for the node's absence, or "".
	missing string
}

// run polls the node until the trace has ended and all records are delivered. When member ends, it gives up
// after the next failure.
func (f *follower) run(member context.Context) {
	defer f.close()
	for f.ctx.Err() == nil {
		woken, ended := f.svc.nextWake(), f.running.Err() != nil
		ctx := f.running
		if ended {
			ctx = f.ctx
		}
		var why string
		switch {
		case f.opened:
			var drained bool
			if drained, why = f.fetch(ctx, ended); drained {
				return
			}
		case ended:
			return
		default:
			if why = f.open(ctx); why == "" {
				f.report(view.TraceNodeJoined, "", "the trace runs on this node from now on")
			}
		}
		if why == "" || ctx.Err() != nil { // an interrupted poll says nothing about the node
			continue
		}
		if why != f.missing {
			f.report(view.TraceNodeMissing, why, why)
		}
		if ended || member.Err() != nil {
			return
		}
		select {
		case <-woken:
		case <-time.After(retryEvery):
		case <-f.running.Done():
		}
	}
}

// open creates the capture, or says why that failed.
func (f *follower) open(ctx context.Context) (why string) {
	r, err := f.ask(ctx, &poll{Action: actionOpen, Selector: &f.sel}, rpcTimeout)
	switch {
	case err != nil:
		return noAnswer
	case r.Refused != "":
		return "refused the " + f.sel.kind() + ": " + r.Refused
	}
	f.opened = true
	return ""
}

// fetch delivers the next records. drained means that the capture has ended and has no more.
func (f *follower) fetch(ctx context.Context, ended bool) (drained bool, why string) {
	r, err := f.ask(ctx, &poll{Action: actionFetch, After: f.after, Ended: ended}, pollWait+rpcTimeout)
	if err != nil {
		return false, noAnswer
	}
	if r.Unknown {
		// Open the replacement first: the report may have to wait for the reader.
		f.id, f.opened, f.after = rand.Text(), false, 0
		const lost = "restarted or was unreachable for too long; its packets of that time are missing"
		if !ended && f.open(ctx) == "" {
			f.report(view.TraceNodeJoined, "", "the trace runs on this node again. The node "+lost)
		} else {
			f.report(view.TraceNodeMissing, lost, lost)
		}
		return ended, ""
	}
	if f.missing != "" {
		f.report(view.TraceNodeJoined, "", "the node answers again, and has kept its records")
	}
	if len(r.Records) == 0 {
		return ended, ""
	}
	f.deliver(r.Records)
	f.after = r.Last
	return false, ""
}

// report tells the reader that the node is missing, or takes part.
func (f *follower) report(kind, missing, message string) {
	f.missing = missing
	f.deliver([]view.TraceRecord{f.notice(kind, f.node, message)})
}

// deliver waits until the reader takes records, and keeps the capture alive meanwhile.
func (f *follower) deliver(records []view.TraceRecord) {
	for f.ctx.Err() == nil {
		select {
		case f.batches <- records:
			return
		case <-f.ctx.Done():
		case <-time.After(pollWait):
			if f.opened { // the next fetch reports a failure
				_, _ = f.ask(f.ctx, &poll{Action: actionRenew, Ended: f.running.Err() != nil}, rpcTimeout)
			}
		}
	}
}

// close removes the capture, so that the next trace need not wait for its lease to expire.
func (f *follower) close() {
	switch {
	case f.node == f.svc.parts.NodeID:
		f.svc.remove(f.id)
	case f.missing == "":
		_, _ = f.ask(f.svc.parts.Ctx, &poll{Action: actionClose}, rpcTimeout) // or else the lease expires
	}
}

func (f *follower) ask(ctx context.Context, p *poll, timeout time.Duration) (*reply, error) {
	p.ID = f.id
	body, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	number := wire.AskTrace
	if f.sel.Watch {
		number = wire.AskWatch
	}
	if body, err = f.svc.parts.Ask(ctx, f.node, number, body); err != nil {
		return nil, err
	}
	r := new(reply)
	return r, json.Unmarshal(body, r)
}

// noAnswer explains a failed poll. It leaves out network errors, which name addresses that a tenant must not
// see, and which change from one attempt to the next.
const noAnswer = "did not answer"
