package command

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"
)

// DeadLetter says why a queue has given up on a job. Reason is a state.DeadReason, and 0 for no dead letter.
type DeadLetter struct {
	Reason, Failures uint32
	// At is in unix ms. Worker is the client ID that had the job last, and Detail its reason for rejecting the job.
	// The three are stored from feature level 25.
	At             int64
	Worker, Detail string
}

// DeadLetterPrefix starts the topics of the messages in a dead-letter queue. The name of the job's queue and the job's
// topic follow.
const DeadLetterPrefix = "$dead/"

// DeadLetterFilter returns the filter that the dead-letter queue of a queue must have.
func DeadLetterFilter(queue string) string { return DeadLetterPrefix + queue + "/#" }

// CutDeadLetter splits $dead/QUEUE/TOPIC, and returns false for any other topic. TOPIC may have that form too.
func CutDeadLetter(topic []byte) (queue, original []byte, ok bool) {
	rest, ok := bytes.CutPrefix(topic, []byte(DeadLetterPrefix))
	if !ok {
		return nil, nil, false
	}
	queue, original, _ = bytes.Cut(rest, []byte("/"))
	return queue, original, len(original) > 0
}

func putDeadLetter(dst []byte, num protowire.Number, d *DeadLetter) []byte {
	if d.Reason == 0 {
		return dst
	}
	dst, mark := openField(dst, num)
	dst = putUint(putUint(putUint(dst, 1, uint64(d.Reason)), 2, uint64(d.Failures)), 3, uint64(d.At))
	return closeAt(putString(putString(dst, 4, d.Worker), 5, d.Detail), mark)
}

func (f *fields) deadLetter(d *DeadLetter) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			d.Reason = in.u32()
		case 2:
			d.Failures = in.u32()
		case 3:
			d.At = int64(in.uint())
		case 4:
			d.Worker = in.string()
		case 5:
			d.Detail = in.string()
		}
	}
	f.bad = f.bad || in.bad
}
