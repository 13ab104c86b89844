package session

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// maxOpenJobs bounds the jobs that a connection remembers. Beyond it, the connection forgets the oldest, whose answer
	// then still counts, but waits like any publish.
	maxOpenJobs = 1 << 16
	// workingEvery is how often a job's "working" is exempt from the limits on publishes. The shortest timeout is a second.
	workingEvery = 500 * time.Millisecond
	// minExtension is the least time that is added to a job's timeout. Shorter delays are not worth a command.
	minExtension = 50 * time.Millisecond
	// maxExtension fits into command.Answer.DelayMS.
	maxExtension = 30 * 24 * time.Hour
)

// openJobs are the jobs of queues with explicit answers that a connection has sent, and that have neither been answered nor
// timed out. Conn.mu guards it.
type openJobs struct {
	list     []openJob // ordered by seq
	checking bool      // the commands of Server.ConfirmOverdue are in flight
	received uint64    // the entry of the last PUBACK since hurryAnswerLocked, or 0
}

type openJob struct {
	seq uint64
	// held is listenClock.held when the job's timeout was last started or extended.
	held time.Duration
	// nextWorking is when a "working" is exempt again, in ns of node.now.
	nextWorking int64
}

// listenClock measures how long the reader has waited for input. For the rest of the time, the client's packets wait for the
// broker. Only the reader changes it. While it runs, its value is negative, and the current time has to be added.
type listenClock struct{ ns atomic.Int64 }

func (l *listenClock) start(now int64) {
	if ns := l.ns.Load(); ns >= 0 { // it keeps running while the reader is parked
		l.ns.Store(ns - now - 1)
	}
}

func (l *listenClock) stop(now int64) { l.ns.Add(now + 1) }

// held returns a time that grows only while the reader does not wait for input, and whether the reader waits now.
func (l *listenClock) held(now int64) (_ time.Duration, listening bool) {
	ns := l.ns.Load()
	if ns < 0 {
		return time.Duration(-ns - 1), true
	}
	return time.Duration(now - ns), false
}

// find returns the index of a job, and whether it is open. j may be nil.
func (j *openJobs) find(seq uint64) (int, bool) {
	if j == nil {
		return 0, false
	}
	return slices.BinarySearchFunc(j.list, seq, func(job openJob, seq uint64) int { return cmp.Compare(job.seq, seq) })
}

func (j *openJobs) remove(seq uint64) {
	switch i, open := j.find(seq); {
	case open && i == 0:
		j.list = j.list[1:]
	case open:
		j.list = slices.Delete(j.list, i, i+1)
	}
}

func (s *sender) openJobLocked(seq uint64) {
	if planted("answer-waits-for-quota") {
		return
	}
	if s.jobs == nil {
		s.jobs = new(openJobs)
	} else if len(s.jobs.list) == maxOpenJobs {
		s.jobs.remove(s.jobs.list[0].seq)
	}
	held, _ := s.life.listened.held(s.now())
	s.jobs.list = append(s.jobs.list, openJob{seq: seq, held: held})
}

// hurryAnswerLocked precedes a wait for input. A PUBACK gets no reply that could carry its TCP acknowledgement, and until
// that arrives, about 40 ms later, Nagle's algorithm keeps the job's answer in the worker's kernel.
func (s *sender) hurryAnswerLocked() {
	if s.jobs == nil {
		return
	}
	if _, open := s.jobs.find(s.jobs.received); open {
		if tcp, ok := s.nc.(interface{ AckNow() }); ok {
			tcp.AckNow()
		}
	}
	s.jobs.received = 0
}

// awaitedLocked counts the acknowledgements that the client owes. A job needs a PUBACK and an answer.
func (s *sender) awaitedLocked() (n int) {
	if s.jobs != nil {
		n = len(s.jobs.list)
	}
	if s.win != nil {
		n += s.win.Len()
	}
	return n
}

// awaitsAnswer reports whether a valid answer acknowledges an open job. A worker could repeat "working" without end, so
// that counts only once in workingEvery.
func (s *sender) awaitsAnswer(a *command.Answer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, open := s.jobs.find(a.Seq)
	return open && (a.Verb != command.AnswerWorking || s.now() >= s.jobs.list[i].nextWorking)
}

// answered follows the proposal of an answer. In the other order, the job could time out in between without its extension.
func (s *sender) answered(a *command.Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.Verb != command.AnswerWorking {
		s.jobs.remove(a.Seq)
	} else if i, open := s.jobs.find(a.Seq); open {
		job, now := &s.jobs.list[i], s.now()
		job.held, _ = s.life.listened.held(now)
		job.nextWorking = now + int64(workingEvery)
	}
}

// ConfirmOverdue lets the jobs of a connection time out, if this node has it. The time for which the broker has held back
// the worker's packets does not count (I55). It does not block, and may do nothing, because the shard asks again.
func (s *Server) ConfirmOverdue(ref command.SessionRef) {
	c := s.reg.find(ref.SessionKey)
	if c == nil || c.params.ref.Epoch != ref.Epoch {
		return
	}
	commands := c.sender.beginJobCheck()
	for i, a := range commands {
		a.Ref = ref
		s.be.Inbox.Answer(c.life.ctx, a, false, func(o Outcome) { c.sender.jobChecked(&a, o, i == len(commands)-1) })
	}
}

// beginJobCheck returns the extensions of the timeouts, then AnswerOverdue, and then an empty extension for each job, whose
// result says whether the job is still open.
func (s *sender) beginJobCheck() (commands []command.Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.isClosing() || s.win == nil || s.jobs != nil && s.jobs.checking {
		return nil
	}
	s.jobs = cmp.Or(s.jobs, new(openJobs))
	held, listening := s.life.listened.held(s.now())
	for i := range s.jobs.list {
		job := &s.jobs.list[i]
		extension := min(held-job.held, maxExtension)
		if extension < minExtension {
			continue
		}
		if !listening { // the job would be overdue again after the little time that it has left
			return nil
		}
		job.held = held
		commands = append(commands, command.Answer{Seq: job.seq, Verb: command.AnswerExtend, DelayMS: uint32(extension.Milliseconds())})
	}
	commands = append(commands, command.Answer{Seq: s.sentToLocked(), Verb: command.AnswerOverdue})
	for _, job := range s.jobs.list {
		commands = append(commands, command.Answer{Seq: job.seq, Verb: command.AnswerExtend})
	}
	s.jobs.checking = true
	return commands
}

// jobChecked forgets a job unless its shard has confirmed that it is open.
func (s *sender) jobChecked(a *command.Answer, o Outcome, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.Verb == command.AnswerExtend && (o.Err != nil || o.Code != mqtt.Success) {
		s.jobs.remove(a.Seq)
	}
	s.jobs.checking = s.jobs.checking && !last
}
