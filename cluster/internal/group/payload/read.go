package payload

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Content returns a reader for the payload of a message that stays in a shard even if that splits, as an
// originated message does.
func (pc *Carrier) Content(shard uint32, m *command.Message) command.Content {
	return pc.content(shard, m)
}

// RetainedContent returns a reader for the payload of a retained message. It follows the topic if a split moves
// it, because a payload keeps its number.
func (pc *Carrier) RetainedContent(tenant string, m *command.Message) command.Content {
	return pc.contentAt(router.SlotBytes(tenant, m.Topic), m)
}

// PartitionContent is like RetainedContent for a message in the partition with the given key.
func (pc *Carrier) PartitionContent(tenant, key string, m *command.Message) command.Content {
	return pc.contentAt(router.KeySlot(tenant, key), m)
}

func (pc *Carrier) content(shard uint32, m *command.Message) *shardContent {
	return &shardContent{pc: pc, shard: shard, id: m.Body.ID, pace: courtesy{heard: &pc.groups.SmallEntries}}
}

func (pc *Carrier) contentAt(slot uint16, m *command.Message) *shardContent {
	c := pc.content(pc.groups.SlotShard(slot), m)
	c.slot, c.follows = slot, true
	return c
}

// shardContent reads a payload from its shard on demand. It keeps only the current part in memory.
type shardContent struct {
	pc    *Carrier
	shard uint32
	id    uint64
	// follows means that the payload is read from the shard that holds slot at the time.
	follows bool
	slot    uint16

	mu   sync.Mutex
	part int64 // guarded by mu, with data and pace
	data []byte
	pace courtesy
}

// ReadAt implements command.Content.
func (c *shardContent) ReadAt(p []byte, off int64) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	got := 0
	for got < len(p) {
		part, at := (off+int64(got))/command.PartSize, int((off+int64(got))%command.PartSize)
		if c.data == nil || c.part != part {
			if rest := c.pace.passed(command.PartSize); rest > 0 { // for the part before
				c.mu.Unlock()
				time.Sleep(rest)
				c.mu.Lock()
			}
			data, err := c.readPart(uint32(part))
			if err != nil {
				return got, err
			}
			c.part, c.data = part, data
		}
		if at >= len(c.data) {
			return got, io.EOF
		}
		k := copy(p[got:], c.data[at:])
		got += k
		if at+k == len(c.data) {
			c.data = nil
		}
	}
	return got, nil
}

// tryPart reads a part from the replica here, or from the shard's leader.
func (c *shardContent) tryPart(ctx context.Context, part uint32) (data []byte, err error) {
	read := func(r *group.Replica) (err error) {
		data, err = r.State.BodyPart(c.id, part)
		return err
	}
	shard, askLeader := c.shard, c.pc.groups.AskLeader
	if c.follows {
		routing := c.pc.groups.Routing()
		shard, askLeader = routing.SlotShard(c.slot), routing.AskLeader
		if ok, err := routing.Local(shard, read); ok && err == nil {
			return data, nil
		}
	} else if r := c.pc.groups.ServingReplica(shard); r != nil && read(r) == nil {
		return data, nil
	}
	return askLeader(ctx, shard, wire.AskPayload, wire.Uint(wire.Uint(wire.Uint(nil, uint64(shard)), c.id), uint64(part)))
}

// readPart reads a part, and waits through an election or a split.
func (c *shardContent) readPart(part uint32) ([]byte, error) {
	ctx, cancel := context.WithTimeout(c.pc.Ctx, payloadWait)
	defer cancel()
	for {
		resp, err := c.tryPart(ctx, part)
		switch {
		case err == nil && len(resp) == 0:
			return nil, origin.ErrPayloadGone
		case err == nil:
			return resp, nil
		}
		if local.Sleep(ctx, lane.Retry) != nil {
			return nil, fmt.Errorf("%w: read a payload: %w", session.ErrUnavailable, err)
		}
	}
}

// answerPayload is the other side of tryPart. An empty answer of the leader means that nobody has the
// payload.
func (pc *Carrier) answerPayload(d *wire.Dec) ([]byte, error) {
	shard, id, part := uint32(d.Uint()), d.Uint(), uint32(d.Uint())
	if err := d.Err(); err != nil {
		return nil, err
	}
	// Check this before the read: a leader has applied everything that any node has seen.
	leads := pc.groups.Leading(shard) != nil
	r := pc.groups.ServingReplica(shard)
	if r == nil {
		return nil, local.ErrNoLeader
	}
	data, err := r.State.BodyPart(id, part)
	if err != nil && leads {
		return nil, nil
	}
	return data, err
}
