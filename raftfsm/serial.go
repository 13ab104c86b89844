package raftfsm

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

const (
	// maxRPCsInFlight switches raft's pipeline off, which can deadlock with a slow peer for good
	// while heartbeats look healthy (guard G4, raft #612).
	maxRPCsInFlight = 1
	// connPool is how many idle connections to one peer are kept: replication, heartbeats, and our
	// own messages run beside each other.
	connPool = 4
)

// serialTransport is raft's network transport without the heartbeat fast path (guard G1, raft #695):
// stock raft handles heartbeats on the transport's goroutine, where they raise the term while the
// main loop writes entries of the old one. The concrete type is embedded, so that pre-vote and Close
// survive.
type serialTransport struct {
	*raft.NetworkTransport
	// replied is told of each answered AppendEntries of raft's.
	replied func(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse)
	// whole returns an entry that raft has read with its data (waiting.go). nil: all have it.
	whole func(log *raft.Log) (*raft.Log, error)
	// replicated is told how far raft itself is with a follower: all up to index, or, with 0, that it begins
	// anew further back. nil: nobody asks.
	replicated func(id raft.ServerID, term, index uint64)
	// carry makes a heartbeat tell a commit index; false if it has none to tell. nil: none does.
	carry func(id raft.ServerID, req *raft.AppendEntriesRequest) bool
	// answer answers a message from what the follower has said already; false if there is nothing. nil: there
	// never is.
	answer func(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool
	// hold repeats a message until it is worth reporting that it failed. nil: each failure is.
	hold func(id raft.ServerID, term uint64, send func() error) error
	// inTerm reports whether this replica still leads in a term. nil: it always does.
	inTerm func(term uint64) bool
	// inbox replaces the transport's own stream of requests, so that others can put some in. nil: none.
	inbox chan raft.RPC
	// heard is told of each request that comes in on the group's own streams, voted of each vote that was
	// given to this replica. nil: nobody is.
	heard func(command any)
	voted func(id raft.ServerID, term uint64)
	// trunk carries what is small. nil: the group's own streams do.
	trunk *trunkEnd
	// streams knows whether a node can be dialled. nil: every node can.
	streams *groupStreams
	// extend adds entries for a follower that is catching up. It may be nil.
	extend func(id raft.ServerID, req *raft.AppendEntriesRequest)
	// room blocks while this follower has no room for another extended message. It may be nil.
	room func(req *raft.AppendEntriesRequest)
	// log says when entries are durable (durable.go). nil: they always are.
	log *store.Log
	// beat delays a heartbeat to the next beat of the node. nil: none is delayed.
	beat func()
	// paused is set by Group.PauseReplication.
	paused atomic.Bool
	sizes  appendSizes
	// peers and the tallies count the quorums of a group with sites. peers may be nil.
	peers           *peers
	votes, preVotes tally
}

var (
	_ raft.Transport   = (*serialTransport)(nil)
	_ raft.WithPreVote = (*serialTransport)(nil)
	_ raft.WithClose   = (*serialTransport)(nil)
)

func networkConfig(layer raft.StreamLayer, timeout time.Duration, lg hclog.Logger) *raft.NetworkTransportConfig {
	return &raft.NetworkTransportConfig{
		Stream: layer, MaxPool: connPool, MaxRPCsInFlight: maxRPCsInFlight, Timeout: timeout,
		Logger: lg, MsgpackUseNewTimeFormat: false,
	}
}

func newSerialTransport(cfg *raft.NetworkTransportConfig) *serialTransport {
	return &serialTransport{NetworkTransport: raft.NewNetworkTransportWithConfig(cfg)}
}

// lastingTransport is what raft gets: it outlives a raft that is replaced (stuck_leader.go), which would close it.
type lastingTransport struct{ *serialTransport }

// Close does nothing: the group closes the transport.
func (lastingTransport) Close() error { return nil }

// openInbox must be called before raft takes the Consumer.
func (t *serialTransport) openInbox() { t.inbox = make(chan raft.RPC, 1) }

// Consumer implements raft.Transport.
func (t *serialTransport) Consumer() <-chan raft.RPC {
	if t.inbox != nil {
		return t.inbox
	}
	return t.NetworkTransport.Consumer()
}

// Close implements raft.WithClose.
func (t *serialTransport) Close() error {
	t.hangUp()
	return t.NetworkTransport.Close()
}

// hangUp leaves the trunk: calls under way fail, and nothing more comes in.
func (t *serialTransport) hangUp() {
	if t.trunk != nil {
		t.trunk.leave()
	}
}

// forward moves requests of the group's own streams into the inbox until stop closes.
func (t *serialTransport) forward(stop <-chan struct{}) {
	var relays sync.WaitGroup // one for each inbound connection at most
	defer relays.Wait()
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			if t.heard != nil {
				t.heard(rpc.Command)
			}
			if err := checkIncoming(rpc.Command); err != nil {
				relays.Go(func() { refuseRPC(rpc, err) })
				continue
			}
			if t.paused.Load() && carriesData(rpc.Command) {
				relays.Go(func() { refusePaused(rpc, stop) })
				continue
			}
			if _, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				asked, replies := rpc, make(chan raft.RPCResponse, 1)
				relays.Go(func() { t.relayReply(asked, replies, stop) })
				rpc.RespChan = replies
			}
			select {
			case t.inbox <- rpc:
			case <-stop:
				return
			}
		case <-stop:
			return
		}
	}
}

// refuseRPC answers with an error. It first consumes a snapshot, whose sender reads the answer only afterwards.
func refuseRPC(rpc raft.RPC, why error) {
	if rpc.Reader != nil {
		_, _ = io.Copy(io.Discard, rpc.Reader)
	}
	rpc.Respond(nil, why)
}

// timeoutNow asks this replica to stand for election at once. The inbox must be open, and raft running.
func (t *serialTransport) timeoutNow() { t.inbox <- timeoutNowRPC() }

func timeoutNowRPC() raft.RPC {
	return raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	}
}

// SetHeartbeatHandler does nothing: heartbeats pass the main loop like any other message.
func (t *serialTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries implements raft.Transport.
func (t *serialTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.answer != nil && t.answer(id, req, resp) {
		if err := t.awaitCounted(id, req, req.Entries[0].Index, true); err != nil {
			return err
		}
		t.noteReplicated(id, req, resp)
		return nil
	}
	// raft takes what req holds when it is answered for what was sent, and sends the rest next.
	if err := t.complete(req); err != nil {
		return err
	}
	if t.extend != nil {
		t.extend(id, req)
	}
	beat := isHeartbeat(req)
	answered, err := t.deliver(id, req, resp)
	if err != nil {
		return err
	}
	sent := answered != nil
	if !sent {
		*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
	} else if t.replied != nil {
		t.replied(id, answered, resp)
	}
	if resp.Success {
		err = t.awaitCounted(id, req, lastIndexOf(req), sent)
	}
	if err == nil && sent && !beat {
		t.noteReplicated(id, req, resp)
	}
	return err
}

// deliver sends raft's request, and returns the request that the follower has answered. That is nil if a promotion
// has excluded the follower.
func (t *serialTransport) deliver(id raft.ServerID,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (answered *raft.AppendEntriesRequest, err error) {
	if isHeartbeat(req) {
		err = t.sendBySite(id, req, func() (err error) {
			answered, err = t.heartbeat(id, req, resp)
			return err
		})
		return answered, err
	}
	send := func() error {
		answered = nil
		err := t.sendBySite(id, req, func() error {
			answered = req
			return t.sizes.send(id, req, func() error { return t.entries(id, req, resp) })
		})
		if err != nil && len(req.Entries) > maxAppendEntries { // the message may be held for as long as a node is down
			req.Entries = slices.Clone(req.Entries[:maxAppendEntries])
		}
		return err
	}
	if t.hold != nil {
		err = t.hold(id, req.Term, send)
	} else {
		err = send()
	}
	return answered, err
}

// noteReplicated follows raft's count of what a follower has: entries that it took raise it, a refusal sets
// it back.
func (t *serialTransport) noteReplicated(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	switch n := len(req.Entries); {
	case t.replicated == nil:
	case !resp.Success:
		t.replicated(id, req.Term, 0)
	case n > 0:
		t.replicated(id, req.Term, req.Entries[n-1].Index)
	}
}

// maxAppendBytes bounds the entries of one message, of which the first always goes. raft bounds them by
// number alone, and all groups of a node that comes back write theirs to one disk at once: 64 entries of each
// would block it for seconds.
const maxAppendBytes = 4 << 20

// complete puts in the data that entries lack, as far as one message carries them.
func (t *serialTransport) complete(req *raft.AppendEntriesRequest) error {
	n := 0
	for i, l := range req.Entries {
		if t.whole != nil {
			var err error
			if l, err = t.whole(l); err != nil {
				return err
			}
			req.Entries[i] = l
		}
		if n += store.EntrySize(l); n > maxAppendBytes && i > 0 {
			req.Entries = slices.Clone(req.Entries[:i]) // frees the others while this message is in flight
			return nil
		}
	}
	return nil
}

// heartbeat sends a heartbeat on the node's next beat, with a commit index if there is one to tell, and
// returns what was answered. A follower that lacks the entry refuses it, which raft would take for a
// leadership that has ended: it gets the heartbeat as raft made it.
func (t *serialTransport) heartbeat(id raft.ServerID,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (*raft.AppendEntriesRequest, error) {
	if t.beat != nil {
		t.beat()
	}
	if told := *req; t.carry != nil && t.carry(id, &told) {
		err := t.entries(id, &told, resp)
		if err != nil || resp.Success || resp.Term != req.Term {
			return &told, err
		}
		*resp = raft.AppendEntriesResponse{}
	}
	return req, t.entries(id, req, resp)
}

// entries sends AppendEntries, with or without entries.
func (t *serialTransport) entries(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !fitsTrunk(req) && t.streams.trunkOnly(id) {
		trimBytes(req, maxTrunkEntries) // only a larger entry needs a tunnel
	}
	if err := t.checkOutgoing(req); err != nil {
		return err
	}
	stream := func() error { return t.NetworkTransport.AppendEntries(id, t.streams.address(id), req, resp) }
	if !fitsTrunk(req) {
		return stream()
	}
	return t.viaTrunk(id, frameAppend, req, resp, stream)
}

// viaTrunk sends a request by the trunk, or, if there is none to that node, by the group's own stream.
func (t *serialTransport) viaTrunk(id raft.ServerID, kind frameKind, req, resp any, stream func() error) error {
	if t.trunk != nil {
		if err := t.trunk.call(id, kind, req, resp); !errors.Is(err, errNoTrunk) {
			return err
		}
	}
	return stream()
}

// InstallSnapshot implements raft.Transport. A snapshot is a stream, which cannot be sent again: a
// heartbeat finds out first whether there is somebody to send it to, and whether the term is still current.
func (t *serialTransport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.hold != nil {
		ping := raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term}
		var excluded bool
		err := t.hold(id, args.Term, func() error {
			if excluded = t.peers.kind(id, args.Term) == followerExcluded; excluded {
				return nil
			}
			return t.entries(id, &ping, &raft.AppendEntriesResponse{})
		})
		if err != nil {
			return err
		}
		if excluded { // raft may need it for a majority, and a snapshot has only committed entries
			*resp = raft.InstallSnapshotResponse{Term: args.Term, Success: true}
			return nil
		}
	}
	t.streams.recheck(id) // a tunnel is slow, so a snapshot must not take one because of a fault that is over
	err := t.NetworkTransport.InstallSnapshot(id, t.streams.address(id), args, resp, data)
	if err == nil && resp.Success && t.replicated != nil {
		t.replicated(id, args.Term, args.LastLogIndex)
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *serialTransport) RequestVote(id raft.ServerID, _ raft.ServerAddress,
	req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	stream := func() error { return t.NetworkTransport.RequestVote(id, raft.ServerAddress(id), req, resp) }
	return t.voteBySite(&t.votes, id, req.Term, &resp.Granted, func() error {
		err := retryStale(func() error { return t.viaTrunk(id, frameVote, req, resp, stream) })
		if err == nil && resp.Granted && t.voted != nil {
			t.voted(id, req.Term)
		}
		return err
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *serialTransport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress,
	req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	stream := func() error { return t.NetworkTransport.RequestPreVote(id, raft.ServerAddress(id), req, resp) }
	return t.voteBySite(&t.preVotes, id, req.Term, &resp.Granted, func() error {
		return retryStale(func() error { return t.viaTrunk(id, framePreVote, req, resp, stream) })
	})
}

// TimeoutNow implements raft.Transport.
func (t *serialTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress,
	req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryStale(func() error {
		return t.viaTrunk(id, frameTimeoutNow, req, resp, func() error { return t.NetworkTransport.TimeoutNow(id, target, req, resp) })
	})
}

// retryStale repeats a message that went into a connection which the peer has closed: after a peer's
// restart, the pool holds nothing else, and a vote lost to it costs an election timeout, a hand-over
// the hand-over. These messages may arrive twice; replication repeats by itself.
func retryStale(call func() error) error {
	for tries := 0; ; tries++ {
		err := call()
		if tries == connPool || !isStale(err) {
			return err
		}
	}
}

func isStale(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}
