package raftfsm

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// OpenBolt is the default of HostConfig.Stable.
var OpenBolt = store.OpenBolt

// alive is a node without a fault.
func alive() bool { return false }

// NewGatedLayer adapts a Layer to raft.
func NewGatedLayer(l Layer, self string) raft.StreamLayer {
	return newGatedLayer(l, self, time.Second, alive)
}

// NewSerialTransport makes the transport that groups use.
func NewSerialTransport(l raft.StreamLayer) raft.Transport {
	return newSerialTransport(networkConfig(l, time.Second, newHCLogger(zap.NewNop())))
}

// NewCarryingTransport makes one whose heartbeats name an entry.
func NewCarryingTransport(l raft.StreamLayer, index, term uint64) raft.Transport {
	t := newSerialTransport(networkConfig(l, time.Second, newHCLogger(zap.NewNop())))
	t.carry = func(_ raft.ServerID, req *raft.AppendEntriesRequest) bool {
		req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = index, term, index
		return true
	}
	return t
}

// Trunk is a node's trunk without a host.
type Trunk struct{ t *trunk }

// NewTrunk opens one.
func NewTrunk(l Layer, self string, lg *zap.Logger) Trunk {
	return Trunk{newTrunk(newGatedLayer(l, self, 0, alive), lg)}
}

// Close closes the trunk; its transports are closed before.
func (t Trunk) Close() error { return t.t.close() }

// TrunkTransport is a group's transport on a trunk, with a short patience.
type TrunkTransport struct {
	*serialTransport
	Dead atomic.Bool
}

// TrunkPatience is how long a TrunkTransport waits for an answer.
const TrunkPatience = 300 * time.Millisecond

// Transport makes the transport of a group.
func (t Trunk) Transport(group uint32, l Layer) *TrunkTransport {
	s := newSerialTransport(networkConfig(newGatedLayer(l, t.t.layer.self.String(), time.Second, alive), time.Second, newHCLogger(zap.NewNop())))
	s.openInbox()
	tt := &TrunkTransport{serialTransport: s}
	s.trunk = t.t.join(&trunkEnd{group: group, inbox: s.inbox, dead: tt.Dead.Load, patience: TrunkPatience, dial: TrunkPatience})
	go s.forward(s.trunk.closed)
	return tt
}

// TrunkStream is a node's end of a stream that it has dialled.
type TrunkStream struct{ s *trunkStream }

// NewTrunkStream begins to read what comes on c.
func NewTrunkStream(c net.Conn) TrunkStream {
	s := newTrunkStream(c)
	go s.read()
	return TrunkStream{s}
}

// Call sends a request and waits for its answer, for TrunkPatience at most.
func (t TrunkStream) Call() error {
	return t.s.call(frame{kind: frameTimeoutNow, body: &raft.TimeoutNowRequest{}}, &raft.TimeoutNowResponse{}, &trunkEnd{closed: make(chan struct{}), patience: TrunkPatience})
}

// Ended says that the next call needs another stream.
func (t TrunkStream) Ended() bool { return t.s.ended() }

// Roundtrip encodes a request or an answer as a frame and decodes it again; into is for an answer.
func Roundtrip(kind byte, group uint32, body, into any) (any, error) {
	f, err := readFrame(bufio.NewReader(bytes.NewReader(appendFrame(nil, frame{kind: frameKind(kind), group: group, number: 7, body: body}))))
	if err != nil {
		return nil, err
	}
	if f.group != group || f.number != 7 {
		return nil, fmt.Errorf("group %d, number %d", f.group, f.number)
	}
	if into != nil {
		return into, f.answer(into)
	}
	return f.request()
}

// Kinds of frames.
const (
	FrameAppend     = byte(frameAppend)
	FrameVote       = byte(frameVote)
	FramePreVote    = byte(framePreVote)
	FrameTimeoutNow = byte(frameTimeoutNow)
	FrameAnswer     = byte(frameAnswer)
	FrameRefusal    = byte(frameRefusal)
)

// ErrNoAnswer and ErrFrame are what a trunk's calls and frames fail with.
var (
	ErrNoAnswer = errNoAnswer
	ErrFrame    = errFrame
)

// ReadFrames decodes what a stream carries, as requests and as answers, until it ends. changed is a request
// that is another one when it is encoded and decoded again.
func ReadFrames(b []byte) (frames int, changed error) {
	r := bufio.NewReader(bytes.NewReader(b))
	for {
		f, err := readFrame(r)
		if err != nil {
			return frames, nil
		}
		frames++
		m, err := f.request()
		if err == nil {
			again, err := Roundtrip(byte(f.kind), f.group, m, nil)
			if err != nil || !reflect.DeepEqual(m, again) {
				return frames, fmt.Errorf("%+v became %+v, %v", m, again, err)
			}
		}
		for _, into := range []any{
			&raft.AppendEntriesResponse{}, &raft.RequestVoteResponse{}, &raft.RequestPreVoteResponse{}, &raft.TimeoutNowResponse{},
		} {
			_ = f.answer(into) // it may not panic
		}
	}
}

// Writer returns the send function of a frameWriter on c.
func Writer(c net.Conn) func(number uint64) error {
	w := &frameWriter{conn: c, patience: time.Minute}
	return func(number uint64) error { return w.send(frame{kind: frameRefusal, number: number, body: ""}) }
}

// FrameSize is the size of the frames that Writer sends.
const FrameSize = frameHead

// LooksBeforeHang is how often a watchdog looks at a call before it says that it hangs, if each look comes
// after a long time.
func LooksBeforeHang(factor int) int {
	w := &store.Watchdog{Limit: time.Second, Calls: map[*store.Call]struct{}{}}
	now := w.Begin("write", 1, factor).Since
	for looks := 1; ; looks++ {
		now = now.Add(time.Hour)
		if _, hangs := w.Look(now); hangs {
			return looks
		}
	}
}

// Configs returns the configurations of a group's transport and raft.
func Configs(heartbeat time.Duration) (*raft.NetworkTransportConfig, *raft.Config) {
	lg := newHCLogger(zap.NewNop())
	return networkConfig(nil, rpcTimeout(heartbeat), lg), raftConfig("n1", GroupConfig{Heartbeat: heartbeat}, make(chan bool), lg)
}

// RaiseMark writes a durable mark of a group.
func RaiseMark(g *Group, index uint64) error { return g.stable.SetMark(index) }

// TestLog is a group's log on a backend, without a group.
type TestLog struct {
	*store.Log
	Fence store.FenceMarks
}

// TestHost holds what a log or a state database needs of a host.
type TestHost struct {
	fst    *store.FailStop
	wd     *store.Watchdog
	LogDB  *pebble.DB
	state  *store.StateDB
	Failed func() error
}

// OpenTestHost opens both databases on fs. Failures are kept, not fatal.
func OpenTestHost(fs vfs.FS) (*TestHost, error) {
	h := &TestHost{}
	h.fst = store.NewFailStop(zap.NewNop(), func(error) {})
	h.Failed = h.fst.Err
	h.wd = store.NewWatchdog(time.Minute, h.fst)
	var err error
	if h.LogDB, err = store.OpenLogDB(fs, "log", 0, 0, new(store.LogTables), h.fst, zap.NewNop()); err != nil {
		h.wd.Close()
		return nil, err
	}
	h.state, err = store.OpenState(fs, "state", 0, h.fst, h.wd, zap.NewNop())
	if err != nil {
		h.wd.Close()
		return nil, errors.Join(err, h.LogDB.Close())
	}
	if err := errors.Join(store.EnableBlobFiles(h.LogDB), store.EnableBlobFiles(h.state.DB)); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

// Fail is a failure of the node's storage.
func (h *TestHost) Fail(cause error) { h.fst.Fail(cause) }

// Close closes the databases.
func (h *TestHost) Close() error {
	h.wd.Close()
	h.state.Shut()
	return errors.Join(store.CatchPanic(h.state.DB.Close), store.CatchPanic(h.LogDB.Close))
}

// SharedLog returns the log of a group in the shared database, loaded.
func (h *TestHost) SharedLog(group uint32, cacheBytes int) (*TestLog, error) {
	return h.load(store.NewLog(group, &store.SharedLog{DB: h.LogDB, Group: group}, cacheBytes, h.fst, h.wd))
}

// StableBackedLog returns the log of a control group, loaded.
func (h *TestHost) StableBackedLog(group uint32, cacheBytes int, s StableLog) (*TestLog, error) {
	return h.load(store.NewLog(group, &store.ControlLog{Group: group, Store: s}, cacheBytes, h.fst, h.wd))
}

func (h *TestHost) load(l *store.Log) (*TestLog, error) {
	t := &TestLog{Log: l}
	l.Fence = func() store.FenceMarks { return t.Fence }
	return t, l.Load()
}

// RaftReads is the log as raft reads it beside a machine that has applied so much; at most so many bytes wait
// for it.
func (t *TestLog) RaftReads(applied func() uint64, most int64) raft.LogStore {
	return store.WaitingLog{Log: t.Log, Applied: applied, Most: most}
}

// Whole returns an entry that raft has read as the machine gets it.
func (t *TestLog) Whole(log *raft.Log) (*raft.Log, error) { return t.Log.Whole(log) }

// Bounds returns first and last index and the size.
func (t *TestLog) Bounds() (first, last uint64, bytes int64) { return t.Log.Bounds() }

// State returns a store of one generation, and Flush makes it durable.
func (h *TestHost) State(group, generation uint32) Store { return h.state.Machine(group, generation) }

// Flush makes the state durable.
func (h *TestHost) Flush() error { return h.state.Flush() }

// SetFence sets the marks that deletions are held against.
func (t *TestLog) SetFence(applied, snapshot uint64) {
	t.Fence = store.FenceMarks{Applied: applied, Snapshot: snapshot}
}

// StreamState streams a generation and returns its bytes and its announced size.
func (h *TestHost) StreamState(group, generation uint32, index uint64) ([]byte, int64, error) {
	r, size, err := h.state.NewStreamReader(store.StreamHead{Group: group, Index: index}, generation)
	if err != nil {
		return nil, 0, err
	}
	b, err := io.ReadAll(r)
	return b, size, errors.Join(err, r.Close())
}

// ReadStream verifies a stream and collects its pairs.
func ReadStream(b []byte) (map[string]string, error) {
	pairs := map[string]string{}
	_, err := store.ReadStream(bytes.NewReader(b), func(k, v []byte) error {
		pairs[string(k)] = string(v)
		return nil
	})
	return pairs, err
}

// RaftTransfer is raft's own transfer of leadership, without what TransferLeadership asks before.
func RaftTransfer(g *Group, to string) error {
	return g.raft().LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to)).Error()
}

// SetNudge switches a group's commit nudge.
func SetNudge(g *Group, on bool) { g.noNudge.Store(!on) }

// VerifyLeader is raft's own confirmation of leadership, which this package does not use.
func VerifyLeader(g *Group) error { return g.raft().VerifyLeader().Error() }

// TestVotes are the votes of a group on a StableLog.
type TestVotes struct{ *store.Votes }

// Votes returns the votes of a group, loaded.
func (h *TestHost) Votes(group uint32, s StableLog, owner string) (*TestVotes, error) {
	g := &store.Votes{
		Group: group, Inner: s, Stop: h.fst, Watch: h.wd, Dead: h.fst.IsDead,
		MayVote: func() bool { return true }, Marks: func() uint64 { return 0 }, Observe: func(time.Duration) {},
	}
	_, err := g.Load(owner)
	return &TestVotes{g}, err
}

// CheckTail holds the votes, and a log that ends at last, against what was written last.
func (v *TestVotes) CheckTail(last, written, term uint64, cand []byte) error {
	f, err := v.Load("n1")
	if err != nil {
		return err
	}
	t := store.Tail{Now: store.TailRecord{Last: written, Term: term, VoteTerm: term, VoteSum: store.VoteSum(cand)}}
	return t.Check(last, f)
}

// AttachTail gives a log its tail file in dir.
func (h *TestHost) AttachTail(fs vfs.FS, dir string, l *TestLog) (err error) {
	l.Tail, err = store.OpenTail(fs, dir, l.Group, h.fst, h.fst.IsDead)
	return err
}

// TailOf reads the bound on a log from its tail file.
func TailOf(fs vfs.FS, dir string, group uint32) (uint64, error) {
	t, err := store.OpenTail(fs, dir, group, nil, func() bool { return false })
	if err != nil {
		return 0, err
	}
	return t.Now.Last, t.Close(false)
}

// NewHCLogger adapts a zap logger for raft.
func NewHCLogger(lg *zap.Logger) hclog.Logger { return newHCLogger(lg) }

// TakeOlderSnapshot ends a snapshot that was begun at index, as raft's snapshot goroutine would.
func TakeOlderSnapshot(g *Group, index uint64) error {
	sink, err := g.snaps.Create(raft.SnapshotVersionMax, index, 1, g.configuration(), 1, nil)
	if err != nil {
		return err
	}
	sink.(*store.Sink).Local = true
	return sink.Close()
}

// SetTerm makes the replica one that has heard of a term.
func (r *Repair) SetTerm(term uint64) error { return r.g.stable.SetUint64([]byte(store.KeyTerm), term) }

// SendUnchecked sends a message as a version without guard G9 does.
func SendUnchecked(g *Group, to string, req *raft.AppendEntriesRequest) error {
	id, resp := raft.ServerID(to), new(raft.AppendEntriesResponse)
	return g.trans.viaTrunk(id, frameAppend, req, resp, func() error {
		return g.trans.NetworkTransport.AppendEntries(id, raft.ServerAddress(id), req, resp)
	})
}

// ReceiveUnchecked handles a message as a version without guard G9 does.
func ReceiveUnchecked(g *Group, req *raft.AppendEntriesRequest) {
	replies := make(chan raft.RPCResponse, 1)
	g.trans.inbox <- raft.RPC{Command: req, RespChan: replies}
	<-replies
}

// Internals returns a replica's raft, log and transport.
func Internals(g *Group) (*raft.Raft, *store.Log, raft.Transport) { return g.raft(), g.log, g.trans }

// StoreHalfAVote stores what raft has stored when it crashes before it writes the candidate of a vote.
func StoreHalfAVote(g *Group, term uint64) error {
	return errors.Join(g.stable.SetUint64([]byte(store.KeyTerm), term), g.stable.SetUint64([]byte(store.KeyVoteTerm), term))
}

// SnapshotTerm returns the term of the last entry of a replica's snapshot.
func SnapshotTerm(g *Group) uint64 {
	_, term := g.snaps.Current()
	return term
}

// DeliverSnapshot hands a leader's snapshot to a follower, whatever the state of the network.
func DeliverSnapshot(from, to *Group) error {
	list, err := from.snaps.List()
	if err != nil {
		return err
	}
	meta, data, err := from.snaps.Open(list[0].ID)
	if err != nil {
		return err
	}
	id, replies := []byte(from.self()), make(chan raft.RPCResponse, 1)
	to.trans.inbox <- raft.RPC{Reader: data, RespChan: replies, Command: &raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id},
		SnapshotVersion: meta.Version, Term: from.raft().CurrentTerm(), LastLogIndex: meta.Index, LastLogTerm: meta.Term,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex, Size: meta.Size,
	}}
	return errors.Join((<-replies).Error, data.Close())
}

// DeliverEntries hands a leader's entries from first to last to a follower, whatever the state of the network.
func DeliverEntries(from, to *Group, first, last uint64) error {
	id := []byte(from.self())
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id},
		Term:      from.raft().CurrentTerm(), PrevLogEntry: first - 1,
	}
	req.PrevLogTerm, _ = from.termAt(first - 1)
	for index := first; index <= last; index++ {
		e := new(raft.Log)
		if err := from.log.GetLog(index, e); err != nil {
			return err
		}
		req.Entries = append(req.Entries, e)
	}
	ReceiveUnchecked(to, req)
	return nil
}

// ReceiveRejection handles a follower's late rejection of a message from a discarded pipeline.
func ReceiveRejection(g *Group, from string) {
	term := g.raft().CurrentTerm()
	g.peers.replied(raft.ServerID(from), &raft.AppendEntriesRequest{Term: term}, &raft.AppendEntriesResponse{Term: term})
}

func (g *Group) AddVoter(ctx context.Context, id string) error { return g.AddVoters(ctx, id) }
