package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/terms"
)

// The limits of a device command.
const (
	maxCommandBytes       = 64 << 10 // of its payload, and of its properties
	maxClientIDBytes      = 65535
	defaultCommandExpiryS = 24 * 60 * 60
	maxCommandExpiryS     = 30 * defaultCommandExpiryS
)

// BeginCommand queues a command for one client. It returns when the order is fixed. The returned function waits for
// the commit, and reports whether the ID was new.
func (ad *Admin) BeginCommand(ctx context.Context, c *view.AddressedCommand) func() (r view.Receipt, created bool, err error) {
	m, err := ad.commandMessage(ctx, c)
	if err != nil {
		return func() (view.Receipt, bool, error) { return view.Receipt{}, false, err }
	}
	return ad.proposeCommand(ctx, c.Client, c.ID, m)
}

// CancelCommand ends a pending command, and returns the receipt. An unknown ID gets one too.
func (ad *Admin) CancelCommand(ctx context.Context, client, id string) (view.Receipt, error) {
	if err := ad.checkCommandName(client, id); err != nil {
		return view.Receipt{}, err
	}
	r, _, err := ad.proposeCommand(ctx, client, id, nil)()
	return r, err
}

func (ad *Admin) checkCommandName(client, id string) error {
	switch {
	case ad.groups.View().FeatureLevel < local.FeatureCommands:
		return view.Refuse(view.CodeConflict, "commands need a finalized upgrade: see flotilla cluster finalize")
	case client == "" || len(client) > maxClientIDBytes || !utf8.ValidString(client) || strings.ContainsRune(client, 0):
		return view.Refuse(view.CodeInvalid, "%.64q is not a client ID", client)
	case router.IsKafkaGroup(client):
		return view.Refuse(view.CodeInvalid, "%.64q is a Kafka consumer group, which takes no commands", client)
	case id == "" || len(id) > command.MaxCommandID || !utf8.ValidString(id) || strings.ContainsFunc(id, isUnprintable):
		return view.Refuse(view.CodeInvalid, "a command ID has 1 to %d bytes of printable text", command.MaxCommandID)
	}
	return nil
}

func isUnprintable(r rune) bool { return !unicode.IsGraphic(r) }

// commandMessage checks a command against the limits, and converts it.
func (ad *Admin) commandMessage(ctx context.Context, c *view.AddressedCommand) (*command.Message, error) {
	if err := ad.checkCommandName(c.Client, c.ID); err != nil {
		return nil, err
	}
	in := view.Message{Topic: c.Topic, Payload: c.Payload, PayloadBase64: c.PayloadBase64, Properties: c.Properties}
	in.Properties.ExpiryS = cmp.Or(c.Properties.ExpiryS, new(uint32(defaultCommandExpiryS)))
	in.Properties.User = map[string]string{terms.ID: c.ID}
	maps.Copy(in.Properties.User, c.Properties.User)
	limits, tenant := ad.tenantLimits(ctx), view.TenantOf(ctx)
	m, err := newMessage(&limits, &in)
	switch {
	case err != nil:
		return nil, err
	case router.IsDelayed(m.Topic):
		return nil, view.Refuse(view.CodeInvalid, "a command cannot be delayed: send it when it is due")
	case in.Properties.User[terms.ID] != c.ID:
		return nil, view.Refuse(view.CodeInvalid, "the user property %s is the command's ID: leave it out", terms.ID)
	case m.Expiry == 0 || m.Expiry > maxCommandExpiryS:
		return nil, view.Refuse(view.CodeInvalid, "properties.expiry_s must be between 1 and %d (30 days)", maxCommandExpiryS)
	case len(m.Payload) > maxCommandBytes || len(m.Props) > maxCommandBytes:
		return nil, view.Refuse(view.CodeTooLarge, "the payload and the properties of a command have at most 64 KiB each: send a URL instead")
	case ad.limits.NoSpaceInQueues(tenant, m.Topic):
		return nil, fmt.Errorf("this request has stored nothing, because a disk is short of space: %w", view.ErrStorageFull)
	}
	if err := ad.checkControlCharacters(m); err != nil {
		return nil, err
	}
	m.QoS, m.Command, m.PublishedAt = 1, true, ad.Now()
	return m, ad.limits.Quotas.Pace(ctx, tenant, len(m.Topic)+len(m.Props)+len(m.Payload))
}

// proposeCommand cancels the command if m is nil. At a limit it still proposes, because a repeat must get its receipt.
func (ad *Admin) proposeCommand(ctx context.Context, client, id string, m *command.Message) func() (view.Receipt, bool, error) {
	tenant := view.TenantOf(ctx)
	full := ad.limits.AdmitStored(0)
	if ad.limits.Quotas.AtInboxQuota(tenant) {
		full = view.Refuse(view.CodeLimitExceeded, "the tenant has reached quota.inbox_bytes, which includes its receipts")
	}
	type outcome struct {
		res command.Result
		err error
	}
	ch := make(chan outcome, 1)
	cmd := command.DeviceCommand{Key: sessionKey(tenant, client), ID: id, RefuseNew: full != nil}
	ad.gateway.ProposeCommand(ctx, &cmd, m, func(res command.Result, err error) { ch <- outcome{res, err} })
	return func() (view.Receipt, bool, error) {
		var o outcome
		select {
		case o = <-ch:
		case <-ctx.Done():
			if o.err = context.Cause(ctx); len(ch) > 0 { // later commands of the request have used up its time
				o = <-ch
			}
		}
		if err := commandError(o.res.Code, o.err, full); err != nil {
			return view.Receipt{}, false, err
		}
		if r := o.res.Receipt; m != nil && r.ExpiresAt != 0 {
			r.Topic = string(m.Topic)
		}
		return receiptView(client, id, o.res.Receipt), o.res.Code == command.OK, nil
	}
}

// commandError returns nil if the result has a receipt. full is the limit that the proposer has found, or nil.
func commandError(code command.ResultCode, err, full error) error {
	switch {
	case err != nil:
	case code == command.OK, code == command.Duplicate:
		return nil
	case code == command.Occupied:
		return view.Refuse(view.CodeConflict, "the client already has a command with this ID and another topic, payload or properties")
	case code == command.Full:
		return cmp.Or(full, view.Refuse(view.CodeLimitExceeded,
			"the client has %d pending commands, its session queue is full, or a restore is running", command.MaxPendingCommands))
	default:
		err = fmt.Errorf("the shard answered %q", code)
	}
	return fmt.Errorf("%w: the request may have taken effect, and it is safe to repeat on any node: %w", local.ErrNoLeader, err)
}
