package raftfsm

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// A frame of a trunk: length of what follows (4 bytes, big endian), kind (1), group (4), number (8),
// and a message. The number of an answer is that of its request. Integers of messages are uvarints,
// byte strings have their length before them, an entry is what the log keeps on disk, checksum included.
const (
	frameHead = 4 + 1 + 4 + 8
	// maxFrame bounds what a reader takes; what is larger than a trunk's message (maxTrunkEntries and
	// the names of two nodes) ends the stream.
	maxFrame = 128 << 10
	// maxTrunkEntries is how many bytes of entries a message on a trunk may carry. More go by the group's own
	// stream: they would keep the heartbeats of other groups waiting on a slow link.
	maxTrunkEntries = 64 << 10
)

type frameKind byte

const (
	frameAppend frameKind = iota + 1
	frameVote
	framePreVote
	frameTimeoutNow
	frameAnswer  // to any of them
	frameRefusal // an error's text, instead of an answer
	framePoll    // before an early election
	frameTunnel  // a tunnel's ID, an operation and its data
)

// errFrame says that a stream carries something else than frames.
var errFrame = errors.New("malformed raft message")

// frame is one message. body is one of raft's requests or responses, or the text of a refusal.
type frame struct {
	kind   frameKind
	group  uint32
	number uint64
	body   any
}

// appendReply is an AppendEntriesResponse with one more flag.
type appendReply struct {
	raft.AppendEntriesResponse
	// async says that the follower takes further messages during an fsync. Any other follower would spend one
	// fsync on each message of a pipeline.
	async bool
}

// fitsTrunk says whether req is small enough to share a stream with other groups.
func fitsTrunk(req *raft.AppendEntriesRequest) bool {
	n := 0
	for _, e := range req.Entries {
		if n += store.EntrySize(e); n > maxTrunkEntries {
			return false
		}
	}
	return true
}

// appendFrame encodes f.
func appendFrame(b []byte, f frame) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0, byte(f.kind))
	b = binary.BigEndian.AppendUint32(b, f.group)
	b = binary.BigEndian.AppendUint64(b, f.number)
	b = appendBody(b, f.group, f.body)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

func appendBody(b []byte, group uint32, body any) []byte {
	switch m := body.(type) {
	case *raft.AppendEntriesRequest:
		b = appendHeader(b, m.RPCHeader)
		b = appendUvarints(b, m.Term, m.PrevLogEntry, m.PrevLogTerm, m.LeaderCommitIndex, uint64(len(m.Entries)))
		for _, e := range m.Entries {
			b = appendEntry(b, group, e)
		}
	case *raft.AppendEntriesResponse:
		b = appendUvarints(appendHeader(b, m.RPCHeader), m.Term, m.LastLog)
		b = append(b, flag(m.Success)|flag(m.NoRetryBackoff)<<1)
	case *appendReply:
		b = appendBody(b, group, &m.AppendEntriesResponse)
		b[len(b)-1] |= flag(m.async) << 2
	case *raft.RequestVoteRequest:
		b = appendUvarints(appendHeader(b, m.RPCHeader), m.Term, m.LastLogIndex, m.LastLogTerm)
		b = append(b, flag(m.LeadershipTransfer))
	case *raft.RequestVoteResponse:
		b = append(appendUvarints(appendHeader(b, m.RPCHeader), m.Term), flag(m.Granted))
	case *raft.RequestPreVoteRequest:
		b = appendUvarints(appendHeader(b, m.RPCHeader), m.Term, m.LastLogIndex, m.LastLogTerm)
	case *raft.RequestPreVoteResponse:
		b = append(appendUvarints(appendHeader(b, m.RPCHeader), m.Term), flag(m.Granted))
	case *raft.TimeoutNowRequest:
		b = appendHeader(b, m.RPCHeader)
	case *raft.TimeoutNowResponse:
		b = appendHeader(b, m.RPCHeader)
	case *pollRequest:
		b = appendBytes(appendUvarints(b, m.term), []byte(m.leader))
	case *pollResponse:
		b = append(appendUvarints(b, m.lastTerm, m.lastIndex), flag(m.agrees), flag(m.canStart))
	case *tunnelRequest:
		b = appendBytes(append(appendUvarints(b, m.id), byte(m.op)), m.data)
	case string:
		b = append(b, m...)
	}
	return b
}

func appendUvarints(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendBytes(b, s []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// appendHeader leaves out the deprecated fields Leader and Candidate: raft reads them only of senders
// older than RPCHeader.Addr.
func appendHeader(b []byte, h raft.RPCHeader) []byte {
	b = append(b, byte(h.ProtocolVersion))
	return appendBytes(appendBytes(b, h.ID), h.Addr)
}

func appendEntry(b []byte, group uint32, e *raft.Log) []byte {
	var key [store.LogKeyLen]byte
	store.PutLogKey(key[:], group, e.Index)
	size := store.EntrySize(e) - store.LogKeyLen
	b = appendUvarints(b, e.Index, uint64(size))
	b = slices.Grow(b, size)
	store.PutEntry(b[len(b):len(b)+size], key[:], e)
	return b[:len(b)+size]
}

func flag(v bool) byte {
	if v {
		return 1
	}
	return 0
}

// rawFrame is a frame whose message is not decoded yet; the bytes are its own.
type rawFrame struct {
	kind   frameKind
	group  uint32
	number uint64
	bytes  []byte
}

// readFrame reads the next frame. io.EOF is the end between two frames.
func readFrame(r *bufio.Reader) (rawFrame, error) {
	head, err := r.Peek(frameHead)
	if err != nil {
		if len(head) > 0 && errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return rawFrame{}, err
	}
	size := binary.BigEndian.Uint32(head)
	if size < frameHead-4 || size > maxFrame {
		return rawFrame{}, fmt.Errorf("%w: a frame of %d bytes", errFrame, size)
	}
	f := rawFrame{
		kind: frameKind(head[4]), group: binary.BigEndian.Uint32(head[5:]), number: binary.BigEndian.Uint64(head[9:]),
		bytes: make([]byte, size-(frameHead-4)),
	}
	if _, err := r.Discard(frameHead); err != nil {
		return rawFrame{}, err
	}
	if _, err := io.ReadFull(r, f.bytes); err != nil {
		return rawFrame{}, err
	}
	return f, nil
}

// request decodes the message of a request; it keeps slices of the frame.
func (f rawFrame) request() (any, error) {
	p := parser{b: f.bytes}
	var m any
	switch f.kind {
	case frameAppend:
		req := &raft.AppendEntriesRequest{
			RPCHeader: p.header(), Term: p.uvarint(), PrevLogEntry: p.uvarint(), PrevLogTerm: p.uvarint(), LeaderCommitIndex: p.uvarint(),
		}
		req.Entries = p.entries(f.group)
		m = req
	case frameVote:
		m = &raft.RequestVoteRequest{
			RPCHeader: p.header(), Term: p.uvarint(), LastLogIndex: p.uvarint(), LastLogTerm: p.uvarint(), LeadershipTransfer: p.byte() == 1,
		}
	case framePreVote:
		m = &raft.RequestPreVoteRequest{RPCHeader: p.header(), Term: p.uvarint(), LastLogIndex: p.uvarint(), LastLogTerm: p.uvarint()}
	case frameTimeoutNow:
		m = &raft.TimeoutNowRequest{RPCHeader: p.header()}
	case framePoll:
		m = &pollRequest{term: p.uvarint(), leader: string(p.bytes())}
	case frameTunnel:
		m = &tunnelRequest{id: p.uvarint(), op: tunnelOp(p.byte()), data: p.bytes()}
	default:
		return nil, fmt.Errorf("%w: kind %d is not a request", errFrame, f.kind)
	}
	return m, p.end()
}

// answer decodes the message of an answer into one of raft's responses, or returns what was refused.
func (f rawFrame) answer(into any) error {
	if f.kind == frameRefusal {
		return fmt.Errorf("error from peer: %q", f.bytes)
	}
	if f.kind != frameAnswer {
		return fmt.Errorf("%w: kind %d is not a response", errFrame, f.kind)
	}
	p := parser{b: f.bytes}
	switch m := into.(type) {
	case *[]byte:
		*m, p.b = p.b, nil
	case *raft.AppendEntriesResponse:
		*m = p.appendReply().AppendEntriesResponse
	case *appendReply:
		*m = p.appendReply()
	case *raft.RequestVoteResponse:
		*m = raft.RequestVoteResponse{RPCHeader: p.header(), Term: p.uvarint(), Granted: p.byte() == 1}
	case *raft.RequestPreVoteResponse:
		*m = raft.RequestPreVoteResponse{RPCHeader: p.header(), Term: p.uvarint(), Granted: p.byte() == 1}
	case *raft.TimeoutNowResponse:
		*m = raft.TimeoutNowResponse{RPCHeader: p.header()}
	case *pollResponse:
		*m = pollResponse{lastTerm: p.uvarint(), lastIndex: p.uvarint(), agrees: p.byte() == 1, canStart: p.byte() == 1}
	}
	return p.end()
}

// parser reads a message. After the first thing that is missing everything is zero, and end says so.
type parser struct {
	b   []byte
	bad error
}

func (p *parser) fail(what string) {
	if p.bad == nil {
		p.bad = fmt.Errorf("%w: %s", errFrame, what)
	}
	p.b = nil
}

// end returns what was wrong; bytes that are left are wrong, too.
func (p *parser) end() error {
	if len(p.b) > 0 {
		p.fail("unexpected data after the last field")
	}
	return p.bad
}

func (p *parser) uvarint() uint64 {
	v, n := binary.Uvarint(p.b)
	if n <= 0 {
		p.fail("frame is truncated")
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *parser) byte() byte {
	if len(p.b) == 0 {
		p.fail("frame is truncated")
		return 0
	}
	v := p.b[0]
	p.b = p.b[1:]
	return v
}

func (p *parser) bytes() []byte {
	n := p.uvarint()
	if n > uint64(len(p.b)) {
		p.fail("frame is truncated")
		return nil
	}
	v := p.b[:n:n]
	p.b = p.b[n:]
	return v
}

func (p *parser) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(p.byte()), ID: p.bytes(), Addr: p.bytes()}
}

func (p *parser) appendReply() (r appendReply) {
	r.AppendEntriesResponse = raft.AppendEntriesResponse{RPCHeader: p.header(), Term: p.uvarint(), LastLog: p.uvarint()}
	bits := p.byte()
	r.Success, r.NoRetryBackoff, r.async = bits&1 != 0, bits&2 != 0, bits&4 != 0
	return r
}

// entries reads entries, with their checksums.
func (p *parser) entries(group uint32) []*raft.Log {
	n := p.uvarint()
	if n == 0 {
		return nil
	}
	if n > uint64(len(p.b)/(store.EntryHeadLen+2)) { // nothing is allocated by a number that somebody sent
		p.fail("fewer entries than declared")
		return nil
	}
	logs, list := make([]raft.Log, n), make([]*raft.Log, n)
	for i := range logs {
		var key [store.LogKeyLen]byte
		store.PutLogKey(key[:], group, p.uvarint())
		if err := store.GetEntry(key[:], p.bytes(), &logs[i]); err != nil {
			p.fail(err.Error())
			return nil
		}
		list[i] = &logs[i]
	}
	return list
}
