package raftfsm

import (
	"bufio"
	"net"

	"github.com/hashicorp/raft"
)

const (
	// trunkBuffer is what one read of a trunk may bring.
	trunkBuffer = 32 << 10
	// trunkQueue is how many messages for one group may wait on one stream, and how many replies for an fsync. A
	// leader has a pipeline, a heartbeat and a courier's message in flight; more are what it has given up.
	trunkQueue = pipelineMessages + 8
)

// trunkServer is the end of a stream that another node has dialled. Each group has a goroutine, so that
// one whose store is slow keeps the others' messages from nobody, and those of one group stay in order.
type trunkServer struct {
	t       *trunk
	out     *frameWriter
	queues  map[uint32]chan trunkRequest // owned by read
	terms   map[uint32]uint64            // the newest term in which the sender led each group; owned by read
	tunnels map[uint64]*tunnelExit       // owned by read
	from    *liveness                    // of the node that has dialled; nil before its first request
}

type trunkRequest struct {
	number  uint64
	command any
}

// read hands out the requests of a stream until it ends, and returns why it has.
func (s *trunkServer) read(c net.Conn) error {
	r := bufio.NewReaderSize(c, trunkBuffer)
	for {
		f, err := readFrame(r)
		if err != nil {
			return err
		}
		m, err := f.request()
		if err != nil {
			return err
		}
		switch req := m.(type) {
		case *pollRequest:
			err = s.answerPoll(f, req)
		case *tunnelRequest:
			err = s.serveTunnel(f, req)
		default:
			s.noteSender(m)
			s.noteLeader(f.group, m)
			err = s.hand(f, m)
		}
		if err != nil {
			return err
		}
	}
}

// noteSender tells the failure detector that the node at the other end is alive.
func (s *trunkServer) noteSender(request any) {
	if m, ok := request.(raft.WithRPCHeader); ok && s.from == nil {
		s.from = s.t.detector.track(string(m.GetRPCHeader().ID))
	}
	if s.from != nil {
		s.t.detector.heardFrom(s.from)
	}
}

func (s *trunkServer) answerPoll(f rawFrame, req *pollRequest) error {
	if f.group == TrunkGroup { // a ping: see trunkLink.keep
		return s.out.send(frame{kind: frameAnswer, group: f.group, number: f.number, body: &pollResponse{agrees: true}})
	}
	e := s.t.end(f.group)
	if e == nil || e.poll == nil {
		return s.refuse(f.group, f.number, "no replica of this group")
	}
	resp := e.poll(req)
	return s.out.send(frame{kind: frameAnswer, group: f.group, number: f.number, body: &resp})
}

func (s *trunkServer) hand(f rawFrame, m any) error {
	q := s.queues[f.group]
	if q == nil {
		if s.t.end(f.group) == nil {
			return s.refuse(f.group, f.number, "no replica of this group")
		}
		q = make(chan trunkRequest, trunkQueue)
		s.queues[f.group] = q
		s.t.spawn(func() { s.work(f.group, q) })
	}
	select {
	case q <- trunkRequest{number: f.number, command: m}:
		return nil
	default:
		return s.refuse(f.group, f.number, "too many queued messages for this group")
	}
}

// work passes a group's requests to raft, one after the other, and sends what it answers. Replies that wait
// for an fsync go to a second goroutine, so that the next requests do not wait with them.
func (s *trunkServer) work(group uint32, queue <-chan trunkRequest) {
	held := make(chan trunkReply, trunkQueue)
	defer close(held)
	s.t.spawn(func() {
		for r := range held {
			s.reply(r)
		}
	})
	answers := make(chan raft.RPCResponse, 1)
	for req := range queue {
		e := s.t.end(group)
		if e == nil {
			_ = s.refuse(group, req.number, "no replica of this group")
			continue
		}
		if e.heard != nil {
			e.heard(req.command)
		}
		if err := checkIncoming(req.command); err != nil {
			_ = s.refuse(group, req.number, err.Error())
			continue
		}
		if e.paused.Load() && carriesData(req.command) {
			_ = s.refuse(group, req.number, errPaused.Error())
			continue
		}
		var a raft.RPCResponse
		select {
		case e.inbox <- raft.RPC{Command: req.command, RespChan: answers}:
			select {
			case a = <-answers:
			case <-e.closed:
				answers = make(chan raft.RPCResponse, 1) // raft may still answer into the old one
				_ = s.refuse(group, req.number, "the replica was closed")
				continue
			}
		case <-e.closed:
			_ = s.refuse(group, req.number, "the replica was closed")
			continue
		}
		r := trunkReply{end: e, frame: replyFrame(e, req.number, a), held: holdReply(e.log, req.command, a)}
		if r.held.blocks() {
			held <- r
		} else {
			s.reply(r)
		}
	}
}

// trunkReply is an answer of raft on its way out.
type trunkReply struct {
	end   *trunkEnd
	frame frame
	held  heldReply
}

func replyFrame(e *trunkEnd, number uint64, a raft.RPCResponse) frame {
	f := frame{kind: frameAnswer, group: e.group, number: number, body: a.Response}
	if a.Error != nil {
		f.kind, f.body = frameRefusal, a.Error.Error()
	} else if resp, ok := a.Response.(*raft.AppendEntriesResponse); ok && e.log != nil {
		f.body = &appendReply{AppendEntriesResponse: *resp, async: e.log.CanAppendAsync()}
	}
	return f
}

// reply sends an answer once it may leave. What a store said that has failed since never does (guard G5).
func (s *trunkServer) reply(r trunkReply) {
	if r.held.wait() && !r.end.dead() {
		_ = s.out.send(r.frame) // a stream that has ended is for read to find
	}
}

func (s *trunkServer) refuse(group uint32, number uint64, why string) error {
	return s.out.send(frame{kind: frameRefusal, group: group, number: number, body: why})
}
