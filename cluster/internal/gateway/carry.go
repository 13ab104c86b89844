package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// upload returns the encoded message for one target. That is inline, unless the payload must be transferred first.
// The result may then be sent only once, because it consumes the uploaded payload.
func (gw *Gateway) upload(ctx context.Context, r *group.Routing, m *command.Message, inline []byte, to publish.Target) (_ []byte, err error) {
	if m.Body.Size == 0 {
		return inline, nil
	}
	named := *m
	named.Body = command.Body{Size: m.Body.Size, Upload: gw.payloads.NextUpload()}
	if to.Shard == 0 {
		err = gw.payloads.Bring(ctx, to.Node, named.Body.Upload, m)
	} else {
		err = gw.payloads.UploadThrough(ctx, r.Lane(to.Shard), named.Body.Upload, m)
	}
	return named.Append(nil), err
}

// maxOriginUploads limits the payloads of originated messages that are on their way to one shard. The others wait
// without buffers, so that thousands can wait for a shard that is unavailable. The pumps bound their number.
const maxOriginUploads = 16

// upload is Gateway.upload for a routed message.
func (o *outgoing) upload(ctx context.Context, to publish.Target) ([]byte, error) {
	if o.Body.Size != 0 && to.Shard != 0 && o.Plan.Source() != publish.Client {
		turns := o.gw.originUploads[to.Shard]
		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return o.gw.upload(ctx, o.routing, o.Message.Message, o.raw, to)
}

// noSpaceForPayload is the outcome of a publish for which Divide failed. A client resends it only if it gets no
// acknowledgement.
func noSpaceForPayload(qos byte) session.Outcome {
	if qos > 0 {
		return session.Outcome{Err: session.ErrNoSpace, Reason: local.DropDiskLow}
	}
	return session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropDiskLow}
}

// CarryOrigin implements origin.Node.
func (gw *Gateway) CarryOrigin(ctx context.Context, from, to uint32, b command.Body) (upload uint64, err error) {
	return gw.CarryThrough(ctx, from, gw.groups.Lane(to), b)
}

// CarryThrough implements origin.LaneNode.
func (gw *Gateway) CarryThrough(ctx context.Context, from uint32, l *lane.Lane, b command.Body) (upload uint64, err error) {
	m := command.Message{Body: b}
	m.Content, upload = gw.payloads.Content(from, &m), gw.payloads.NextUpload()
	return upload, gw.payloads.UploadThrough(ctx, l, upload, &m)
}
