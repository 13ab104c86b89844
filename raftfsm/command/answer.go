package command

// Verb is what a worker says about a job of a queue with explicit answers.
type Verb uint32

// The verbs of an Answer.
const (
	AnswerDone    Verb = 1
	AnswerRetry   Verb = 2
	AnswerReject  Verb = 3
	AnswerRelease Verb = 4
	AnswerWorking Verb = 5
	// AnswerOverdue comes from the worker's node, not from the worker. It says that the connection is alive, has sent
	// the entries up to Seq, and has proposed every answer that it has read. Only then can a job time out.
	AnswerOverdue Verb = 6
	// AnswerExtend also comes from the worker's node, from feature level 26. It adds DelayMS to the job's timeout, for a time
	// in which the node has held back the worker's packets. Without DelayMS, it only asks whether the job is open.
	AnswerExtend Verb = 7
)

// MaxReasonBytes limits the reason of AnswerReject.
const MaxReasonBytes = 256

// Answer is a worker's answer for one delivery, in the shard of the worker's session.
// Results: OK, NoMatch (the connection does not have that job), Invalid, StaleEpoch, UnknownSession.
type Answer struct {
	Ref SessionRef
	// Seq is the job's entry in the session queue.
	Seq  uint64
	Verb Verb
	// DelayMS replaces the queue's retry delay for AnswerRetry, unless it is 0. See also AnswerExtend.
	DelayMS uint32
	Reason  string
}

// AppendAnswer adds the command. Fields: reference, 4 seq, 5 verb, 6 delay, 7 reason.
func AppendAnswer(dst []byte, c *Answer) []byte {
	dst, mark := begin(dst, KindAnswer)
	dst = putUint(putUint(putRef(dst, &c.Ref), 4, c.Seq), 5, uint64(c.Verb))
	return closeAt(putString(putUint(dst, 6, uint64(c.DelayMS)), 7, c.Reason), mark)
}

// Decode reads the payload of an answer command. It aliases b.
func (c *Answer) Decode(b []byte) error {
	*c = Answer{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			c.Seq = f.uint()
		case 5:
			c.Verb = Verb(f.u32())
		case 6:
			c.DelayMS = f.u32()
		case 7:
			c.Reason = f.string()
		default:
			f.ref(&c.Ref)
		}
	}
	return f.err("answer")
}

func keyOfAnswer(_ *KeyReader, b []byte) (Key, bool) {
	var c Answer
	err := c.Decode(b)
	return sessionKey(c.Ref.SessionKey, nil), err == nil
}
