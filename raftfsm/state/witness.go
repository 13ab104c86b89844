package state

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Witness is told what a shard does with messages. It cannot influence the shard. The shard calls it while
// it holds its lock, so a Witness must not block or call the shard.
type Witness interface {
	// Watches reports whether the witness wants to see the entry that the shard is about to apply.
	Watches(shard uint32) bool
	// See reports one Fate, which is valid only during the call.
	See(f *Fate)
}

// FateKind says what happened to a message.
type FateKind byte

// The kinds of Fate.
const (
	FateQueued         FateKind = iota + 1 // it was appended to a queue
	FateExpired                            // it expired
	FateInboxFull                          // it was dropped because a queue was full
	FateSessionEnded                       // it was dropped with its session or shared subscription
	FateRetainedFull                       // it was not retained because of a limit
	FateShareUncertain                     // it has QoS 2, and may have been sent to a member whose session has ended
	FateTooLarge                           // no member of its shared subscription accepts a packet of its size
	FateMatched                            // it matched Count sessions, or Count shared subscriptions; not reported if Count is 1
	FateUnwatched                          // before the witness watched, the queue dropped messages up to Seq; any queue, if Key is empty
	FateDeadLetter                         // it became a dead letter
	FateRemoved                            // an operator removed it from a shared queue or from its dead letters
	FateDuplicate                          // a declared queue has seen its ID before
	FateDone                               // its worker has finished it, in a queue with explicit answers
	FateReturned                           // it has come back from its worker with Failure, in a queue with explicit answers
	FateRetried                            // it was a dead letter, and has been queued again
)

// Fate is what happened to a message in a session queue or a shared queue.
type Fate struct {
	Kind  FateKind
	Shard uint32
	// Key names the queue. Its client ID is empty if the fate concerns no queue, or Count of them.
	Key command.SessionKey
	// Shared marks the queue of a shared subscription, and Offline that of a client that is not connected.
	Shared, Offline bool
	// Message is nil if the shard did not read it from the store. Count is then a number of messages.
	Message *command.Message
	// Seq is the message's sequence in the queue, or 0.
	Seq uint64
	// Count is 0 for a known message in one queue.
	Count uint64
	// Matches is set if the message is being published. It is the Count of FateMatched.
	Matches int
	// Share is the shared subscription that assigned the message to the session, if any.
	Share string
	// Job marks a queue with explicit answers.
	Job bool
	// Worker is the client ID of the member that had a job last, if that is known.
	Worker  string
	Failure command.Failure
	// Dead and Detail say why the message has become a dead letter.
	Dead   DeadReason
	Detail string
}

const (
	// witnessFanOut is the number of matching sessions up to which each one's queueing is reported.
	witnessFanOut = 16
	// witnessReads is how many messages per second a shard reads from the store only to report their drop.
	witnessReads = 500
	// witnessEnded is how many positions of a deleted queue are reported individually.
	witnessEnded = 100
)

// witnessing is a shard's scratch space for its Witness. It is not part of the replicated state.
type witnessing struct {
	on        bool // the witness watches the current entry
	fate      Fate
	message   command.Message
	second    int64 // of the group's clock, in which reads were counted
	reads     int
	matches   int // see Fate.Matches
	unwatched unwatchedDrops
	// settled are the holds of the session that is ending.
	settled []hold
}

// beginWitness asks the witness about the next entry. A child of a split only repeats what its parent did.
func (s *Shard) beginWitness(child bool) {
	s.witness.on = s.opts.Witness != nil && !child && s.opts.Witness.Watches(s.id)
	if s.witness.on && s.witness.unwatched.newest != 0 {
		s.witness.unwatched.report(s.clock, s.tellWitness)
	}
}

// witnessMatches reports how many queues the message that is being published has matched. It reports 0 only if
// the gateway counts on an answer, which expected says.
func (s *Shard) witnessMatches(t *tenant, n int, expected bool) {
	if s.witness.matches = n; n > 1 || n == 0 && expected {
		s.witnessTenant(FateMatched, t, uint64(n))
	}
}

// shareOf returns the shared subscription that assigned an entry to a session, or "".
func shareOf(holds []hold, seq uint64) string {
	for i := range holds {
		if _, ok := holds[i].find(seq); ok {
			filter, _ := router.CutPartition(holds[i].filter)
			return filter
		}
	}
	return ""
}

func (s *Shard) tellWitness(f Fate) {
	f.Shard = s.id
	s.witness.fate = f
	s.opts.Witness.See(&s.witness.fate)
	s.witness.fate = Fate{}
}

func (q *queue) fate(kind FateKind) Fate {
	f := Fate{Kind: kind, Key: q.publicKey(), Shared: !q.traits.ofClient, Offline: q.traits.ofClient && !q.kind.active()}
	if sh, ok := q.kind.(*share); ok {
		f.Job = sh.options().ExplicitAck
	}
	return f
}

// witnessPublish reports what happened in one queue to the message that is being published.
func (q *queue) witnessPublish(s *Shard, kind FateKind, seq uint64) {
	if s.witness.on {
		f := q.fate(kind)
		f.Message, f.Seq, f.Matches = &s.cmd.message, seq, s.witness.matches
		s.tellWitness(f)
	}
}

// witnessTenant reports what happened to the message that is being published, without naming a queue.
func (s *Shard) witnessTenant(kind FateKind, t *tenant, queues uint64) {
	if s.witness.on {
		s.tellWitness(Fate{Kind: kind, Key: command.SessionKey{Tenant: t.name}, Message: &s.cmd.message, Count: queues})
	}
}

// witnessEntry reports a queue entry that is about to be removed.
func (q *queue) witnessEntry(s *Shard, kind FateKind, seq uint64) {
	if q.watchesDrop(s, seq) {
		f := q.fate(kind)
		f.Share = shareOf(q.box.holds, seq)
		s.witnessBody(f, seq, q.bodyForWitness(s, seq))
	}
}

// witnessJob reports what happens to a job that is still in its queue, with the fields that f has. It needs no limit on
// its reads, because each one follows or precedes a read of the same message that every replica makes.
func (sh *share) witnessJob(s *Shard, num uint64, f Fate) {
	if !sh.watchesDrop(s, num) {
		return
	}
	f.Key, f.Shared, f.Job = sh.publicKey(), true, sh.options().ExplicitAck
	s.witnessBody(f, num, s.queues.look(&sh.queue, num, func(read func() ([]byte, error)) []byte {
		body, _ := read() // after an error, the job is only counted
		return body
	}))
}

// witnessOrigin reports an originated message that has expired.
func (s *Shard) witnessOrigin(o *originated) {
	if s.witness.on {
		s.witnessBody(Fate{Kind: FateExpired, Key: command.SessionKey{Tenant: o.key.Tenant}}, 0, o.msg.body)
	}
}

func (s *Shard) witnessBody(f Fate, seq uint64, body []byte) {
	m := &s.witness.message
	if body != nil && m.Decode(body) == nil {
		f.Message, f.Seq = m, seq
	} else {
		f.Count = 1
	}
	s.tellWitness(f)
	*m = command.Message{}
}

// witnessEnd reports the messages that are lost with a queue. kept is the number of others, which return to a
// shared subscription or are with its members. In the latter case, the lost ones are only counted.
func (q *queue) witnessEnd(s *Shard, kept uint64) {
	settled := s.witness.settled
	s.witness.settled = nil
	if q.box == nil || q.box.pending() == kept || !q.watchesDrop(s, q.box.next) {
		return
	}
	f, b := q.fate(FateSessionEnded), q.box
	inLogs, _ := b.loggedFloor() // after an error, the messages are only counted
	lost, floor := b.pending()-kept, min(b.floor, inLogs)
	for seq := floor; (kept == 0 || q.traits.ofClient) && lost > 0 && seq < min(b.next, floor+witnessEnded); seq++ {
		if body := q.bodyForWitness(s, seq); body != nil && shareOf(settled, seq) == "" {
			s.witnessBody(f, seq, body)
			lost--
		}
	}
	if f.Count = lost; lost > 0 {
		s.tellWitness(f)
	}
}

// bodyForWitness returns the encoded message of a queue entry, or nil if it is not available. Only some
// replicas call it, so it must change no state, and it ignores errors of the store.
func (q *queue) bodyForWitness(s *Shard, seq uint64) []byte {
	for _, e := range q.box.loggedIn(seq, seq+1, func(error) {}) {
		return s.loggedForWitness(e)
	}
	return s.queues.look(q, seq, s.readForWitness)
}

// loggedForWitness is bodyForWitness for the entry of a broadcast log.
func (s *Shard) loggedForWitness(e *msglog.Entry) []byte {
	if body := s.logs.cache.bodies[e.Message]; body != nil {
		return body
	}
	return s.readForWitness(func() ([]byte, error) { return readMessage(s.store, e.Message) })
}

// readForWitness returns the message that read finds, or nil if it fails or witnessReads are used up.
func (s *Shard) readForWitness(read func() ([]byte, error)) []byte {
	w := &s.witness
	if second := s.clock / 1000; second != w.second {
		w.second, w.reads = second, 0
	}
	if w.reads >= witnessReads {
		return nil
	}
	body, err := read()
	w.reads += 1 + len(body)>>13 // a large message costs as much as several small ones
	if err != nil {
		return nil
	}
	return body
}
