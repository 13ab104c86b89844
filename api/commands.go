package api

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	opSendCommand  = "send-command"
	opSendCommands = "send-commands"
	opGetReceipt   = "get-receipt"

	pathCommand = "/sessions/{id}/commands/{command}"

	// maxWaiters bounds the requests that wait for a receipt on one node. Each of them polls a shard.
	maxWaiters = 1024
)

// CommandParams name a command; exported as PageParams is.
type CommandParams struct {
	Client string `path:"id" maxLength:"65535" doc:"Client ID."`
	ID     string `path:"command" doc:"Command ID: up to 128 bytes of printable text, unique for this client."`
}

type commandInput struct {
	CommandParams
	Body view.Command
}

type commandOutput struct {
	Status int
	Body   view.Receipt
}

type commandsInput struct {
	Body []view.AddressedCommand `maxItems:"1000" nullable:"false"`
}

type receiptInput struct {
	CommandParams
	Wait string `query:"wait" maxLength:"32" default:"0s" doc:"How long to wait for a final state, such as 30s. At most 60s."`
}

type receiptsInput struct {
	Client string `path:"id" maxLength:"65535" doc:"Client ID."`
	ListParams
}

func (s *Server) commandRoutes(a huma.API) {
	s.sendCommandRoute(a)

	batch := operation(opSendCommands, "/commands", "Send a list of up to 1000 commands", 413)
	batch.Method, batch.MaxBodyBytes = http.MethodPost, maxBody
	batch.Description = "The commands are queued in order, each as by its own PUT. The response has one result per command, " +
		"in the same order. A failed command does not stop the others. The IDs make the request safe to repeat on any node."
	answer(s, a, batch, s.sendCommands)

	get := operation(opGetReceipt, pathCommand, "Get the receipt of a command", 404, 409)
	get.Description = "The read is linearizable. If the command is still pending after wait, the response says so. " +
		"If too many requests are waiting on this node, a pending command gets 429 instead."
	answer(s, a, get, s.receipt)

	cancel := deletion("cancel-command", pathCommand, "Cancel a pending command", 409, 507)
	cancel.Description = "The receipt says undelivered if the client never gets the command, and unconfirmed if it may have it. " +
		"A final receipt does not change. An unknown ID gets an undelivered receipt, so a late PUT has no effect."
	answer(s, a, cancel, func(ctx context.Context, in *CommandParams) (view.Receipt, error) {
		return s.opt.Node.CancelCommand(ctx, in.Client, in.ID)
	})

	answer(s, a, operation("list-receipts", "/sessions/{id}/commands", "List the receipts of a client, in the order of their IDs"),
		func(ctx context.Context, in *receiptsInput) (view.List[view.Receipt], error) {
			return list(ctx, "receipts", &in.ListParams, func(ctx context.Context, q view.Query) (view.Page[view.Receipt], error) {
				return s.opt.Node.Receipts(ctx, in.Client, q)
			}, nil)
		})
}

// sendCommandRoute does not use answer, because its status depends on the outcome.
func (s *Server) sendCommandRoute(a huma.API) {
	op := operation(opSendCommand, pathCommand, "Send a command to one client", 409, 413, 507)
	op.Method, op.MaxBodyBytes, op.DefaultStatus = http.MethodPut, maxBody, http.StatusCreated
	op.Description = "The client gets the command with QoS 1, and needs no subscription. The response follows the commit: 201 " +
		"for a new ID, 200 for a repeat, and 409 if the ID has another topic, payload or properties. " +
		"After a timeout or a 503, repeat the request on any node."
	huma.Register(a, op, func(ctx context.Context, in *commandInput) (*commandOutput, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		r, created, err := s.beginCommand(ctx, &view.AddressedCommand{Client: in.Client, ID: in.ID, Command: in.Body})()
		if err != nil {
			return nil, s.problemFor(opSendCommand, err)
		}
		return &commandOutput{Status: commandStatus(created), Body: r}, nil
	})
	responses := a.OpenAPI().Paths[op.Path].Put.Responses
	responses["200"] = &huma.Response{Description: http.StatusText(http.StatusOK), Content: responses["201"].Content}
}

func commandStatus(created bool) int {
	if created {
		return http.StatusCreated
	}
	return http.StatusOK
}

func (s *Server) beginCommand(ctx context.Context, c *view.AddressedCommand) func() (view.Receipt, bool, error) {
	if err := checkEncoding(c.Payload, c.PayloadBase64, &c.Properties); err != nil {
		return func() (view.Receipt, bool, error) { return view.Receipt{}, false, err }
	}
	return s.opt.Node.BeginCommand(ctx, c)
}

// sendCommands begins all commands, in their order, before it waits for any, so that they share commits.
func (s *Server) sendCommands(ctx context.Context, in *commandsInput) (view.List[view.CommandResult], error) {
	waits := make([]func() (view.Receipt, bool, error), len(in.Body))
	for i := range in.Body {
		waits[i] = s.beginCommand(ctx, &in.Body[i])
	}
	out := view.List[view.CommandResult]{Items: make([]view.CommandResult, len(waits)), Meta: view.Meta{Limit: maxMessages}}
	for i, wait := range waits {
		r, created, err := wait()
		if err != nil {
			p := s.itemProblem(opSendCommands, err)
			out.Items[i] = view.CommandResult{Status: p.Status, Problem: p}
			continue
		}
		out.Items[i] = view.CommandResult{Status: commandStatus(created), Receipt: &r}
	}
	return out, nil
}

func (s *Server) receipt(ctx context.Context, in *receiptInput) (view.Receipt, error) {
	wait, err := time.ParseDuration(in.Wait)
	if err != nil || wait < 0 || wait > client.MaxReceiptWait {
		return view.Receipt{}, view.Refuse(view.CodeInvalid, "wait must be a duration between 0s and 60s, such as 30s")
	}
	if wait == 0 {
		return s.opt.Node.Receipt(ctx, in.Client, in.ID, 0)
	}
	c := callerOf(ctx)
	if !s.waiters.enter(c.Tenant) {
		r, err := s.opt.Node.Receipt(ctx, in.Client, in.ID, 0)
		if err != nil || r.State != view.CommandPending {
			return r, err
		}
		p := newProblem(http.StatusTooManyRequests, view.CodeLimitExceeded, "the command is pending, and too many requests are waiting on this node")
		p.Hints = []string{"read the receipt without wait, or follow many commands on the topic $SYS/receipts/#"}
		p.RetryAfterMS = retryAfter.Milliseconds()
		return view.Receipt{}, p
	}
	defer s.waiters.leave(c.Tenant)
	r, err := s.opt.Node.Receipt(ctx, in.Client, in.ID, wait)
	if !s.gate.holds(&c) { // the key may have been revoked during the wait
		return view.Receipt{}, s.gate.unauthenticated()
	}
	return r, err
}

// waiters counts the requests that wait for a receipt.
type waiters struct {
	mu       sync.Mutex
	free     int
	byTenant map[string]int // by the tenant of the key; "" stands for the cluster's own callers
}

// newWaiters takes the limit of the admin port, or 0. Waiting requests stay well below half of it, from where on other
// callers lose their keep-alive.
func newWaiters(connections int) *waiters {
	w := &waiters{free: maxWaiters, byTenant: map[string]int{}}
	if connections > 0 {
		w.free = min(maxWaiters, max(1, connections/4))
	}
	return w
}

// enter takes a place, unless there is none. A tenant's keys leave as many places free as they hold, so that they
// cannot lock out others.
func (w *waiters) enter(tenant string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.free == 0 || tenant != "" && w.byTenant[tenant] >= w.free {
		return false
	}
	w.free--
	w.byTenant[tenant]++
	return true
}

func (w *waiters) leave(tenant string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free++
	if w.byTenant[tenant]--; w.byTenant[tenant] == 0 {
		delete(w.byTenant, tenant)
	}
}

func exampleCommand() view.AddressedCommand {
	return view.AddressedCommand{Client: exampleClient, ID: "calibrate-42", Command: view.Command{
		Topic: "plant/7/commands", Payload: "calibrate", Properties: view.Properties{ExpiryS: new(uint32(3600))},
	}}
}

func commandExamples() []any {
	c := exampleCommand()
	r := view.Receipt{
		Client: c.Client, ID: c.ID, Topic: c.Topic, State: view.CommandPending,
		CreatedAt: exampleTime(), ExpiresAt: new(exampleTime().Add(time.Hour)),
	}
	return []any{c.Command, r, view.CommandResult{Status: http.StatusCreated, Receipt: &r}}
}
