package backup

import (
	"context"
	"encoding/json"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Register adds the RPCs that a Manager serves for the node that runs a backup or a restore.
func (bm *Manager) Register(q *wire.Questions) {
	q.Handle(wire.AskHold, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		shard, token, ttl := uint32(d.Uint()), d.String(), time.Duration(d.Uint())*time.Millisecond
		l := bm.groups.Leading(shard)
		if d.Err() != nil || l == nil {
			return nil, local.ErrNoLeader
		}
		err := l.Origins.Pause(ctx, token, min(ttl, holdTTL))
		return wire.Uint(nil, l.Term), err
	})
	q.Handle(wire.AskRelease, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		shard, token, term := uint32(d.Uint()), d.String(), d.Uint()
		if err := d.Err(); err != nil {
			return nil, err
		}
		return wire.Bool(nil, bm.releaseHold(ctx, shard, token, term)), nil
	})
	q.Handle(wire.AskCapture, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		group := uint32(d.Uint())
		if err := d.Err(); err != nil {
			return nil, err
		}
		info, err := bm.capture(ctx, group)
		if err != nil {
			return nil, err
		}
		return json.Marshal(info)
	})
	q.Handle(wire.AskCaptureRead, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		id, most := d.String(), int(d.Uint())
		if err := d.Err(); err != nil {
			return nil, err
		}
		return bm.readCapture(id, min(most, backupPage))
	})
	q.Handle(wire.AskCaptureClose, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		bm.dropCapture(d.String())
		return nil, d.Err()
	})
	q.Handle(wire.AskQuiet, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		index := d.Uint()
		if err := d.Err(); err != nil {
			return nil, err
		}
		return nil, bm.quiet(ctx, index)
	})
	q.Handle(wire.AskRestoreShard, func(_ context.Context, d *wire.Dec) ([]byte, error) { return bm.answerRestoreShard(d) })
}
