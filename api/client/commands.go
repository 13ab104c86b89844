package client

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The records of device commands.
type (
	// Command is a message for one client.
	Command = view.Command
	// AddressedCommand is a Command with its client ID and its own ID.
	AddressedCommand = view.AddressedCommand
	// Receipt says what has become of a command.
	Receipt = view.Receipt
	// CommandResult is the outcome of one command of a list.
	CommandResult = view.CommandResult
)

// The states of a Receipt. Only CommandPending can change.
const (
	CommandPending     = view.CommandPending
	CommandDelivered   = view.CommandDelivered
	CommandUndelivered = view.CommandUndelivered
	CommandUnconfirmed = view.CommandUnconfirmed
)

// PathCommands takes a list of commands.
const PathCommands = "/api/v1/commands"

// MaxReceiptWait is the longest time that one request may wait for a final state.
const MaxReceiptWait = time.Minute

func commandsPath(client string) string { return One(PathSessions, client) + "/commands" }

// repeating returns a client for requests that are safe to repeat.
func (c *Client) repeating() *Client {
	r := *c
	r.repeats = true
	return &r
}

// SendCommand queues a command for one client, unless that client already has a command with this ID. If an endpoint
// is slow or responds with 503, the call tries the next one. After an error, it is safe to call again. created is false
// if an earlier attempt has queued the command, even an attempt of the same call.
func (c *Client) SendCommand(ctx context.Context, client, id string, cmd Command) (r Receipt, created bool, err error) {
	got := c.repeating().request(ctx, http.MethodPut, One(commandsPath(client), id), nil, cmd)
	r, err = decode[Receipt](got.out, got.err)
	return r, err == nil && got.status == http.StatusCreated, err
}

// SendCommands is SendCommand for up to 1,000 commands, in order. A command that fails does not stop the others, and is
// not an error: check the Problem of each result. After a result with the status 503, the next call starts at another endpoint.
func (c *Client) SendCommands(ctx context.Context, commands []AddressedCommand) ([]CommandResult, error) {
	if commands == nil {
		commands = []AddressedCommand{} // the API rejects null
	}
	got := c.repeating().request(ctx, http.MethodPost, PathCommands, nil, commands)
	list, err := decode[List[CommandResult]](got.out, got.err)
	if slices.ContainsFunc(list.Items, func(r CommandResult) bool { return r.Status == http.StatusServiceUnavailable }) {
		c.answers.Store(&c.endpoints[(slices.Index(c.endpoints, got.endpoint)+1)%len(c.endpoints)])
	}
	return list.Items, err
}

// Receipt returns the receipt of a command. It waits up to wait for a final state, in addition to Options.Timeout. A
// receipt that is still pending then is not an error.
func (c *Client) Receipt(ctx context.Context, client, id string, wait time.Duration) (Receipt, error) {
	for c = c.repeating(); ; wait -= MaxReceiptWait {
		c.waitUntil = time.Now().Add(min(wait, MaxReceiptWait))
		r, err := get[Receipt](ctx, c, One(commandsPath(client), id))
		if err != nil || r.State != CommandPending || wait <= MaxReceiptWait {
			return r, err
		}
	}
}

// CancelCommand ends a pending command, and returns its receipt. Only the state undelivered means that the client never
// gets it. An unknown ID gets such a receipt too, so a late SendCommand has no effect.
func (c *Client) CancelCommand(ctx context.Context, client, id string) (Receipt, error) {
	return call[Receipt](ctx, c.repeating(), http.MethodDelete, One(commandsPath(client), id), nil, nil)
}

// Receipts lists the receipts of a client in the order of their IDs.
func (c *Client) Receipts(ctx context.Context, client string, o ListOptions) (List[Receipt], error) {
	return listOf[Receipt](ctx, c.repeating(), commandsPath(client), o, nil)
}
