package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// ProposeCommand puts a device command into the lane of its client, and calls done once with the result. m is its
// message, which must not change afterwards, or nil for a cancellation. Calls from one goroutine take effect in order.
func (gw *Gateway) ProposeCommand(ctx context.Context, cmd *command.DeviceCommand, m *command.Message, done func(command.Result, error)) {
	if !gw.Serves() {
		done(command.Result{}, local.ErrLeaseLost)
		return
	}
	if m != nil {
		buf := gw.encode(m)
		defer gw.buffers.Put(buf)
		cmd.Message = *buf
	}
	tenant := cmd.Key.Tenant
	applied := func(res command.Result, _ uint64, err error) {
		switch r := res.Receipt; {
		case err != nil || res.Code != command.OK:
		case m != nil && r.State == command.Pending:
			gw.reportOutcome(tenant, m, nil)(session.Outcome{Routed: true, Targets: 1})
		case m == nil && r.Topic != "":
			gw.CountDropped(local.DropPurged, 1)
		}
		done(res, err)
	}
	if err := gw.sessionLane(cmd.Key).Add(ctx, func(dst []byte) []byte { return command.AppendDeviceCommand(dst, cmd) }, applied); err != nil {
		done(command.Result{}, err)
	}
}
