package gateway

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/payload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// target is a shard or another node.
type target struct {
	shard uint32
	node  string
}

// uploadResult is the result of uploading a payload to one target. raw is the encoded message, which refers
// to the upload.
type uploadResult struct {
	raw    []byte
	upload uint64
	err    error
}

// upload transfers the payload of a message to all targets concurrently. It does nothing if the payload is
// inline.
func (gw *Gateway) upload(ctx context.Context, o *outgoing, to ...target) {
	if o.msg.Body.Size == 0 || len(to) == 0 {
		return
	}
	got := make([]uploadResult, len(to))
	var wg sync.WaitGroup
	for i, t := range to {
		wg.Go(func() { got[i] = gw.uploadOne(ctx, o, t) })
	}
	wg.Wait()
	all := make(map[target]uploadResult, len(to)+len(o.uploads)) // copies of o share the old map
	for t, c := range o.uploads {
		all[t] = c
	}
	for i, t := range to {
		all[t] = got[i]
	}
	o.uploads = all
}

func (gw *Gateway) uploadOne(ctx context.Context, o *outgoing, to target) uploadResult {
	m, c := o.msg, uploadResult{upload: gw.payloads.NextUpload()}
	if to.node != "" {
		c.err = gw.payloads.Bring(ctx, to.node, c.upload, m)
	} else {
		c.err = gw.payloads.UploadThrough(ctx, o.routing.Lane(to.shard), c.upload, m)
	}
	named := *m
	named.Body = command.Body{Size: m.Body.Size, Upload: c.upload}
	c.raw = named.Append(nil)
	return c
}

// forTarget returns the encoded message for one target. The result may be sent only once, because it consumes
// the uploaded payload.
func (gw *Gateway) forTarget(ctx context.Context, o *outgoing, t target) ([]byte, error) {
	if o.msg.Body.Size == 0 {
		return o.raw, nil
	}
	c, ok := o.uploads[t]
	if !ok {
		c = gw.uploadOne(ctx, o, t)
	}
	delete(o.uploads, t)
	return c.raw, c.err
}

// payloadOutcome is the outcome of a publish for which Divide failed. It is a refusal if the payload is too large
// for nodes of an older version or for the free disk space.
func payloadOutcome(err error) session.Outcome {
	switch {
	case errors.Is(err, session.ErrTooLarge):
		return session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropTooLarge}
	case errors.Is(err, session.ErrNoSpace):
		return session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropDiskLow}
	}
	return session.Outcome{Err: err, Reason: local.DropTooLarge}
}

// uploadRetained uploads the payload of a retained message to the shard of its topic.
func (gw *Gateway) uploadRetained(ctx context.Context, o *outgoing) error {
	if o.msg.Body.Size == 0 {
		return nil
	}
	t := target{shard: o.routing.TopicShard(o.tenant, o.msg.Topic)}
	gw.upload(ctx, o, t)
	return o.uploads[t].err
}

// dropRetainedUpload undoes uploadRetained for a message that will not be stored. It does not block.
func (o *outgoing) dropRetainedUpload() {
	for t, c := range o.uploads {
		payload.DropUnused(o.routing.Lane(t.shard), c.raw)
	}
	clear(o.uploads)
}

// uploadAll uploads the payload of a message to every shard and node that will receive the message.
func (gw *Gateway) uploadAll(ctx context.Context, o *outgoing) {
	if o.msg.Body.Size == 0 {
		return
	}
	var to []target
	for _, shards := range [][]uint32{o.match.Durable, o.match.Shares} {
		for _, shard := range shards {
			if t := (target{shard: shard}); !o.storedIn(shard) && !slices.Contains(to, t) {
				to = append(to, t)
			}
		}
	}
	for _, r := range o.match.Nodes {
		if r.Transient && r.Node != gw.NodeID {
			to = append(to, target{node: r.Node})
		}
	}
	gw.upload(ctx, o, to...)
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
