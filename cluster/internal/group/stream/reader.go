package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Reader reads streams. Its methods wait through an election or a split, for at most group.Set.OutcomeLimit. They
// return state.ErrNoStream only if the stream's home has confirmed it. All other errors wrap local.ErrNoLeader.
type Reader struct {
	groups   *group.Set
	payloads *payload.Carrier

	mu      sync.Mutex
	watches map[state.StreamRef]*watch // by references without an ID
}

// New returns a Reader, and registers the metrics of streams.
func New(groups *group.Set, payloads *payload.Carrier) *Reader {
	if reg := groups.Cfg.Registerer; reg != nil {
		reg.MustRegister(newCollector(groups))
	}
	return &Reader{groups: groups, payloads: payloads, watches: map[state.StreamRef]*watch{}}
}

// Ref returns the reference to a partition of a stream.
func Ref(tenant, name string, c *command.StreamConfig, partition int) state.StreamRef {
	p := router.Partition{Index: uint16(partition), Count: c.Partitions}
	return state.StreamRef{Tenant: tenant, Key: p.Key(router.StreamKey(name)), ID: c.ID}
}

// Home describes partition 0 of a stream, which has its configuration. It is linearizable.
func (r *Reader) Home(ctx context.Context, tenant, name string) (state.StreamView, error) {
	return r.Partition(ctx, state.StreamRef{Tenant: tenant, Key: router.StreamKey(name)})
}

// Partition describes one partition. It is linearizable.
func (r *Reader) Partition(ctx context.Context, ref state.StreamRef) (state.StreamView, error) {
	f, err := askJSON[found](ctx, r, wire.AskStreamFind, request{Ref: ref})
	return f.View, err
}

// Describe returns all partitions of a stream, in order. It is linearizable for each of them.
func (r *Reader) Describe(ctx context.Context, tenant, name string) ([]state.StreamView, error) {
	home, err := r.Home(ctx, tenant, name)
	if err != nil {
		return nil, err
	}
	return Gather(int(home.Config.Partitions), func(i int) (state.StreamView, error) {
		if i == 0 {
			return home, nil
		}
		return r.Partition(ctx, Ref(tenant, name, &home.Config, i))
	})
}

// Gather calls get concurrently for 0 to n-1, and returns the results or the first error.
func Gather[T any](n int, get func(int) (T, error)) ([]T, error) {
	results, errs := make([]T, n), make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { results[i], errs[i] = get(i) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// Seek is a linearizable state.Shard.SeekStream. at is in unix ms.
func (r *Reader) Seek(ctx context.Context, ref state.StreamRef, at int64) (state.StreamPosition, error) {
	f, err := askJSON[found](ctx, r, wire.AskStreamFind, request{Ref: ref, At: &at})
	return f.Position, err
}

// Read is state.Shard.ReadStream on the local replica, or on the leader if that replica has nothing. An empty page
// therefore means that from was the end. A page ends after its first large payload, whose Content is readable for
// as long as the stream keeps the message.
func (r *Reader) Read(ctx context.Context, ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int) (state.StreamPage, error) {
	if page, ok := r.readLocal(ref, from, maxMsgs, maxBytes); ok && len(page.Messages) > 0 {
		return page, nil
	}
	return r.ReadLeader(ctx, ref, from, maxMsgs, maxBytes)
}

// Poll is Read for a reader that follows a partition. It may return an empty page before the end. After a page
// without More or state.ErrNoStream, it calls wake once when the partition may have changed, unless ctx is done. wake must
// not block.
func (r *Reader) Poll(ctx context.Context, ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int, wake func()) (_ state.StreamPage, err error) {
	cancel := r.await(ctx, ref, &waiter{wake: wake, reader: true})
	page, ok := r.readLocal(ref, from, maxMsgs, maxBytes)
	if !ok {
		page, err = r.readRemote(ctx, request{Ref: ref, From: from, MaxMsgs: maxMsgs, MaxBytes: maxBytes, Stale: true})
	}
	if err == nil && !page.More && r.leaderIsAhead(ref, page.Next) {
		if page.More = true; len(page.Messages) == 0 {
			page, err = r.ReadLeader(ctx, ref, from, maxMsgs, maxBytes)
		}
	}
	if errors.Is(err, state.ErrNoStream) {
		err = r.confirmDeleted(ctx, ref)
	}
	if page.More || err != nil && !errors.Is(err, state.ErrNoStream) {
		cancel()
	}
	return page, err
}

// confirmDeleted returns state.ErrNoStream for a deleted stream, unless a restore is filling another one with its name.
// The end of a restore wakes no reader, so the reader must try again by itself.
func (r *Reader) confirmDeleted(ctx context.Context, ref state.StreamRef) error {
	key, _ := router.CutPartition(ref.Key)
	home, err := r.Partition(ctx, state.StreamRef{Tenant: ref.Tenant, Key: key})
	if err == nil && home.Config.Restoring {
		return unavailable(errRestoring)
	}
	return cmp.Or(err, state.ErrNoStream)
}

// ReadLeader is a linearizable Read.
func (r *Reader) ReadLeader(ctx context.Context, ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int) (state.StreamPage, error) {
	return r.readRemote(ctx, request{Ref: ref, From: from, MaxMsgs: maxMsgs, MaxBytes: maxBytes})
}

func (r *Reader) readLocal(ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int) (page state.StreamPage, ok bool) {
	routing := r.groups.Routing()
	if routing == nil {
		return page, false
	}
	here, err := routing.Local(shardOf(routing, ref), func(rep *group.Replica) (err error) {
		page, err = readReplica(rep, ref, from, maxMsgs, maxBytes)
		return err
	})
	return r.complete(ref, page), here && err == nil
}

func (r *Reader) readRemote(ctx context.Context, req request) (state.StreamPage, error) {
	resp, err := r.ask(ctx, wire.AskStreamRead, req)
	if err != nil {
		return state.StreamPage{}, err
	}
	page, err := decodePage(resp)
	return r.complete(req.Ref, page), unavailable(err)
}

// readReplica ends a page after its first large payload, because the shard does not count those in maxBytes.
func readReplica(rep *group.Replica, ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int) (state.StreamPage, error) {
	page, err := rep.State.ReadStream(ref, from, maxMsgs, maxBytes)
	page.Now, _ = rep.MessageNow() // an idle group's last entry may be old
	n := 1 + slices.IndexFunc(page.Messages, func(d state.Delivery) bool { return d.Msg.Body.Size != 0 })
	if n > 0 && n < len(page.Messages) {
		page.Messages, page.Next.Offset, page.More = page.Messages[:n], page.Messages[n].Seq, true
	}
	return page, err
}

// complete makes large payloads readable. It also derives the ID of a message whose gateway did not know the
// stream yet.
func (r *Reader) complete(ref state.StreamRef, page state.StreamPage) state.StreamPage {
	for i := range page.Messages {
		m := &page.Messages[i].Msg
		if m.ID.IsZero() {
			m.ID = m.DeriveID(m.PublishedAt, ref.ID, page.Messages[i].Seq)
		}
		if m.Body.Size != 0 {
			m.Content = r.payloads.PartitionContent(ref.Tenant, ref.Key, m)
		}
	}
	return page
}

// List returns the partitions of all streams of a tenant, including its delayed messages, in no order. It is
// linearizable for each shard.
func (r *Reader) List(ctx context.Context, tenant string) ([]state.StreamView, error) {
	var lists [][]state.StreamView
	err := r.retry(ctx, func(ctx context.Context, routing *group.Routing) (err error) {
		lists, err = Gather(int(routing.Shards()), func(i int) ([]state.StreamView, error) {
			return listShard(ctx, routing, uint32(i+1), tenant)
		})
		return err
	})
	return slices.Concat(lists...), err
}

// retry calls try with the current routing until it returns nil or state.ErrNoStream.
func (r *Reader) retry(ctx context.Context, try func(context.Context, *group.Routing) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.groups.OutcomeLimit())
	defer cancel()
	for {
		err := r.groups.Read(ctx, func(routing *group.Routing) error { return try(ctx, routing) })
		if err == nil || errors.Is(err, state.ErrNoStream) {
			return err
		}
		if r.groups.Ctx.Err() != nil || local.Sleep(ctx, lane.Retry) != nil {
			return unavailable(err)
		}
	}
}

func unavailable(err error) error {
	if err == nil || errors.Is(err, local.ErrNoLeader) {
		return err
	}
	return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
}

func shardOf(routing *group.Routing, ref state.StreamRef) uint32 {
	return routing.SlotShard(router.KeySlot(ref.Tenant, ref.Key))
}
