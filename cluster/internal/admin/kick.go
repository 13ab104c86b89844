package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A kick of many clients is an operation of the node that was asked. It is not replicated, so it ends with
// that node. Changes of membership do not wait for it.

const (
	// kicksKept is how many operations a node remembers.
	kicksKept = 100
	// kicksRunning is how many run at a time.
	kicksRunning = 4
	// kickPage is how many clients are read at a time.
	kickPage = 500
	// maxKickRate is the highest rate, in clients a second. A higher rate would limit nothing.
	maxKickRate = 10_000
)

// kickFields returns a getter for each field that a view.KickClients may name.
func kickFields() map[string]func(*clientAt) string {
	return map[string]func(*clientAt) string{
		"node":         func(c *clientAt) string { return c.node },
		"client_id":    func(c *clientAt) string { return c.ClientID },
		"username":     func(c *clientAt) string { return c.Username },
		"peer":         func(c *clientAt) string { return c.Peer },
		"listener":     func(c *clientAt) string { return c.Listener },
		"transport":    func(c *clientAt) string { return c.Transport },
		"mqtt_version": func(c *clientAt) string { return c.version() },
		"clean_start":  func(c *clientAt) string { return fmt.Sprint(c.CleanStart) },
	}
}

// kicks holds the operations of this node.
type kicks struct {
	mu  sync.Mutex
	ops []*kickOperation // guarded by mu, oldest first
}

type kickOperation struct {
	st     view.Operation
	cancel context.CancelFunc
}

// list returns copies of the operations, newest first.
func (b *kicks) list() []view.Operation {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([]view.Operation, 0, len(b.ops))
	for _, o := range slices.Backward(b.ops) {
		out = append(out, o.st)
	}
	return out
}

// cancel ends an operation, if it is one of this node.
func (b *kicks) cancel(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, o := range b.ops {
		if o.st.ID == id {
			o.cancel()
		}
	}
}

// add takes an operation in, unless too many run.
func (b *kicks) add(o *kickOperation) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	running := 0
	for _, other := range b.ops {
		if other.st.State == command.OperationRunning.String() {
			running++
		}
	}
	if running >= kicksRunning {
		return false
	}
	b.ops = append(b.ops, o)
	// Forget the oldest operation that has ended. A running one must stay, to be counted and cancelled.
	if len(b.ops) > kicksKept {
		i := slices.IndexFunc(b.ops, func(o *kickOperation) bool { return o.st.State != command.OperationRunning.String() })
		b.ops = slices.Delete(b.ops, i, i+1)
	}
	return true
}

func (b *kicks) update(o *kickOperation, fn func(*view.Operation)) view.Operation {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn(&o.st)
	o.st.UpdatedAt = time.Now().UTC()
	return o.st
}

// KickClients starts an operation that disconnects the matching clients at a given rate. Connections made
// after the call are left alone, so that no client is disconnected twice. Errors: *view.Refusal, and those of
// ClientList.
func (ad *Admin) KickClients(ctx context.Context, req view.KickClients, dryRun bool) (view.Operation, error) {
	fields := kickFields()
	if len(req.Filter) == 0 {
		return view.Operation{}, view.Refuse(view.CodeInvalid, "a filter is required, such as node=n2: to "+
			"move all clients off a node, drain it")
	}
	for k := range req.Filter {
		if fields[k] == nil {
			return view.Operation{}, view.Refuse(view.CodeInvalid, "clients have no field %q: use one of %s", k, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
	}
	if req.Rate == 0 {
		req.Rate = 100
	}
	if req.ReasonCode == 0 {
		req.ReasonCode = int(mqtt.AdministrativeAction)
	}
	if req.Rate < 0 || req.Rate > maxKickRate {
		return view.Operation{}, view.Refuse(view.CodeInvalid, "invalid rate of %v clients per second: use 1 to %d", req.Rate, maxKickRate)
	}
	began := time.Now()
	matching, err := ad.kickTargets(ctx, &req)
	if err != nil {
		return view.Operation{}, err
	}
	st := view.Operation{Kind: "kick", Total: uint32(len(matching)), Progress: fmt.Sprintf("%d clients match", len(matching))}
	return ad.startKick(ctx, st, began, dryRun, func(ctx context.Context, o *kickOperation) {
		ad.Log.Info("disconnecting matching clients", zap.String("event", "client.kicks"), zap.String("op", o.st.ID), zap.Int("clients", len(matching)), zap.Any("filter", req.Filter))
		ad.runKick(ctx, o, matching, &req)
	})
}

// startKick runs an operation of this node in the background. st has its kind, total and progress.
func (ad *Admin) startKick(ctx context.Context, st view.Operation, began time.Time, dryRun bool, run func(context.Context, *kickOperation)) (view.Operation, error) {
	if st.StartedAt, st.UpdatedAt = began.UTC(), began.UTC(); dryRun {
		return st, nil
	}
	st.ID, st.State = fmt.Sprintf("op-%013d-%s", began.UnixMilli(), form.RandomHex(2)), command.OperationRunning.String()
	kctx, cancel := context.WithCancel(view.WithTenant(ad.Ctx, view.TenantOf(ctx)))
	o := &kickOperation{st: st, cancel: cancel}
	if !ad.kicks.add(o) {
		cancel()
		return view.Operation{}, view.Refuse(view.CodeOperationInProgress, "%d operations of this kind are "+
			"already running on this node: wait for one to finish, or cancel it", kicksRunning)
	}
	ad.events.Add(&view.Event{Type: "operation.started", Operation: st.ID, Message: st.Progress, Data: map[string]any{"kind": st.Kind, "done": 0, "total": st.Total}})
	ad.Go(func() { defer cancel(); run(kctx, o) })
	return st, nil
}

// kickTargets lists all matching connections before the first is closed. That avoids comparing connect times,
// which come from the clocks of other nodes.
func (ad *Admin) kickTargets(ctx context.Context, req *view.KickClients) (out []clientAt, err error) {
	fields := kickFields()
	for after := ""; ; {
		page, next, err := ad.clientsFrom(ctx, view.Query{After: after, Limit: kickPage})
		if err != nil {
			return nil, err
		}
		for i := range page {
			c := &page[i]
			matches := true
			for k, want := range req.Filter {
				matches = matches && fields[k](c) == want
			}
			if matches {
				out = append(out, *c)
			}
		}
		if next == "" {
			return out, nil
		}
		after = next
	}
}

func (ad *Admin) runKick(ctx context.Context, o *kickOperation, list []clientAt, req *view.KickClients) {
	began := time.Now()
	kicked := 0
	for i := range list {
		due := began.Add(time.Duration(float64(i) / req.Rate * float64(time.Second)))
		if wait := time.Until(due); wait > 0 && local.Sleep(ctx, wait) != nil || ctx.Err() != nil {
			ad.endKick(o, command.OperationCancelled, fmt.Sprintf("%d of %d clients were disconnected", kicked, len(list)))
			return
		}
		brief, cancel := context.WithTimeout(ctx, ask.Brief)
		p, err := ad.clientsOf(brief, list[i].node, clientQuery{ID: list[i].ClientID, Kick: byte(req.ReasonCode), Epoch: list[i].Epoch})
		cancel()
		if err == nil && p.Kicked {
			kicked++
		}
		ad.kicks.update(o, func(st *view.Operation) {
			st.Done, st.Progress = uint32(i+1), fmt.Sprintf("%d clients were disconnected", kicked)
		})
	}
	ad.endKick(o, command.OperationDone, fmt.Sprintf("%d of %d clients were disconnected", kicked, len(list)))
}

func (ad *Admin) endKick(o *kickOperation, to command.OperationState, how string) {
	st := ad.kicks.update(o, func(st *view.Operation) { st.State, st.Progress = to.String(), how })
	ad.events.Add(&view.Event{Type: "operation." + st.State, Operation: st.ID, Message: how, Data: map[string]any{"kind": st.Kind, "done": st.Done, "total": st.Total}})
}

// kickOperations returns the kicks of all nodes that answer.
func (ad *Admin) kickOperations(ctx context.Context) (out []view.Operation) {
	// A node that does not answer is left out.
	answers, _ := ad.gatherInfo(ctx, "", &nodeInfoQuery{Operations: true})
	for _, a := range answers {
		out = append(out, a.Operations...)
	}
	return out
}

// cancelKick cancels a kick on the node that runs it. It reports whether a kick has this id.
func (ad *Admin) cancelKick(ctx context.Context, id string) (view.Operation, bool) {
	_, _ = ad.gatherInfo(ctx, "", &nodeInfoQuery{Cancel: id})
	for _, o := range ad.kickOperations(ctx) {
		if o.ID == id {
			return o, true
		}
	}
	return view.Operation{}, false
}
