package stream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// These limits keep a reply within what a link carries, also with the longest filters.
const (
	listPage        = 32
	maxPageMessages = 4096
	maxPageBytes    = peer.MaxPayload / 4
)

// request is the JSON body of all RPCs. An empty reply means that the partition does not exist.
type request struct {
	Shard             uint32
	Ref               state.StreamRef
	From              state.StreamPosition `json:",omitzero"`
	At                *int64               `json:",omitempty"`
	MaxMsgs, MaxBytes int                  `json:",omitempty"`
	// Stale lets the leader reply without confirming its leadership, if it has the partition.
	Stale bool `json:",omitempty"`
}

// found is the reply to wire.AskStreamFind.
type found struct {
	View     state.StreamView
	Position state.StreamPosition
}

// ask sends a request to the leader of a partition until it gets a reply.
func (r *Reader) ask(ctx context.Context, q byte, req request) (resp []byte, err error) {
	home := req.Ref
	home.Key, _ = router.CutPartition(home.Key)
	err = r.retry(ctx, func(ctx context.Context, routing *group.Routing) (err error) {
		if resp, err = askOnce(ctx, routing, q, req); errors.Is(err, state.ErrNoStream) && home != req.Ref {
			_, err = askOnce(ctx, routing, wire.AskStreamFind, request{Ref: home})
			return cmp.Or(err, errNotOpen)
		}
		return err
	})
	return resp, err
}

func askJSON[T any](ctx context.Context, r *Reader, q byte, req request) (reply T, err error) {
	resp, err := r.ask(ctx, q, req)
	if err == nil {
		err = unavailable(json.Unmarshal(resp, &reply))
	}
	return reply, err
}

func askOnce(ctx context.Context, routing *group.Routing, q byte, req request) ([]byte, error) {
	req.Shard = cmp.Or(req.Shard, shardOf(routing, req.Ref))
	body, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	resp, err := routing.AskLeader(ctx, req.Shard, q, body)
	if err == nil && len(resp) == 0 {
		return nil, state.ErrNoStream
	}
	return resp, err
}

func listShard(ctx context.Context, routing *group.Routing, shard uint32, tenant string) (all []state.StreamView, _ error) {
	for after := (state.StreamRef{Tenant: tenant}); ; after = all[len(all)-1].StreamRef {
		resp, err := askOnce(ctx, routing, wire.AskStreamList, request{Shard: shard, Ref: after})
		if err != nil {
			return nil, err
		}
		var page []state.StreamView
		if err := json.Unmarshal(resp, &page); err != nil {
			return nil, err
		}
		if all = append(all, page...); len(page) < listPage {
			return all, nil
		}
	}
}

// handler answers a request from the replica of a shard's leader.
type handler func(context.Context, *group.Replica, *request) ([]byte, error)

// Register registers the RPC handlers.
func (r *Reader) Register(q *wire.Questions) {
	for number, h := range map[byte]handler{
		wire.AskStreamFind: answerFind, wire.AskStreamRead: answerRead, wire.AskStreamWait: r.answerWait, wire.AskStreamList: answerList,
		wire.AskStreamHistory: answerHistory,
	} {
		q.Handle(number, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return r.answer(ctx, d.B, h) })
	}
}

func (r *Reader) answer(ctx context.Context, body []byte, h handler) ([]byte, error) {
	var req request
	if json.Unmarshal(body, &req) != nil {
		return nil, wire.ErrMalformed
	}
	rep := r.groups.Replica(req.Shard)
	if rep == nil || r.groups.Leading(req.Shard) == nil {
		return nil, local.ErrNoLeader
	}
	if req.Stale {
		if resp, err := h(ctx, rep, &req); !errors.Is(err, state.ErrNoStream) {
			return resp, err
		}
	}
	index, err := rep.Group.ReadIndex(ctx)
	if err == nil {
		err = rep.Group.WaitApplied(ctx, index)
	}
	if err != nil {
		return nil, err
	}
	resp, err := h(ctx, rep, &req)
	if errors.Is(err, state.ErrNoStream) {
		return nil, nil
	}
	return resp, err
}

func answerFind(_ context.Context, rep *group.Replica, req *request) (_ []byte, err error) {
	var f found
	if f.View, err = rep.State.Stream(req.Ref); err == nil && req.At != nil {
		f.Position, err = rep.State.SeekStream(f.View.StreamRef, *req.At)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(f)
}

func answerRead(_ context.Context, rep *group.Replica, req *request) ([]byte, error) {
	page, err := readReplica(rep, req.Ref, req.From, min(req.MaxMsgs, maxPageMessages), min(req.MaxBytes, maxPageBytes))
	if err != nil {
		return nil, err
	}
	return appendPage(nil, &page), nil
}

func answerList(_ context.Context, rep *group.Replica, req *request) ([]byte, error) {
	foreign := func(v state.StreamView) bool { return v.Tenant != req.Ref.Tenant }
	return json.Marshal(slices.DeleteFunc(rep.State.Streams(req.Ref, listPage), foreign))
}
