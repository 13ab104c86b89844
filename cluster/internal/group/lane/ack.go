package lane

import (
	"errors"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// ErrNoResult means that a batch was applied, but its results are no longer available.
var ErrNoResult = errors.New("the command was applied, but its result is no longer available")

// pendingAck collects the acknowledgements of one session until the next batch is sent. They become a single
// command.
type pendingAck struct {
	sentTo   uint64
	done     []uint64
	received []uint64
	commands []command.DeviceOutcome
	dones    []func(error)
	progress bool
}

// Ack adds acknowledgements from one session. It never blocks, because the Receive Maximum already bounds
// them. If cb is not nil, the batch is sent immediately; otherwise it waits up to delay for more
// acknowledgements.
func (l *Lane) Ack(ref command.SessionRef, sentTo uint64, done, received []uint64, delay time.Duration, cb func(error)) {
	l.AckMember(ref, session.Ack{SentTo: sentTo, Done: done, Received: received}, 0, delay, cb)
}

// AckMember is Ack for a member of a shared subscription with the given window, or 0 if that is unknown.
func (l *Lane) AckMember(ref command.SessionRef, ack session.Ack, window int, delay time.Duration, cb func(error)) {
	sentTo, done, received := ack.SentTo, ack.Done, ack.Received
	l.Mu.Lock()
	if l.inc == 0 {
		l.Mu.Unlock()
		if cb != nil {
			cb(local.ErrLeaseLost)
		}
		return
	}
	if heirs := l.heirs; heirs != nil {
		l.Mu.Unlock()
		passAck(heirs, ref, ack, delay, cb)
		return
	}
	b := l.Open
	if b.acks == nil {
		b.acks = make(map[command.SessionRef]*pendingAck)
	}
	a := b.acks[ref]
	if a == nil {
		a = new(pendingAck)
		b.acks[ref] = a
		b.ackBytes += len(ref.Tenant) + len(ref.ClientID) + 32
	}
	a.sentTo, a.progress = max(a.sentTo, sentTo), a.progress || ack.Progress
	a.done = append(a.done, done...)
	a.received = append(a.received, received...)
	a.commands = append(a.commands, ack.Commands...)
	l.ackCount += len(done) + len(received) + len(ack.Commands)
	b.ackBytes += 12*(len(done)+len(received)) + 32*len(ack.Commands)
	notify := l.ackCount >= ackMax
	if cb != nil {
		a.dones = append(a.dones, cb)
	}
	if cb != nil || window > 0 && len(a.done)*windowParts >= window {
		notify = notify || !l.urgentAck
		l.urgentAck = true
	}
	if due := time.Now().Add(delay); l.ackDue.IsZero() || due.Before(l.ackDue) {
		notify = notify || l.ackDue.IsZero() || l.ackDue.Sub(due) > time.Millisecond
		l.ackDue = due
	}
	if b.ackBytes >= ackBytes {
		l.closeOpenLocked()
		notify = true
	}
	l.Mu.Unlock()
	if notify {
		l.kick()
	}
}

// SealBatch encodes a batch for a shard. The acknowledgements come before the commands, because a session
// acknowledges messages before it disconnects.
func SealBatch(h command.BatchHeader, b *Batch) []byte {
	acks := make([]byte, 0, 64*len(b.acks))
	b.ackOrder = make([]*pendingAck, 0, len(b.acks))
	for ref, a := range b.acks {
		cmd := command.Ack{Ref: ref, SentTo: a.sentTo, Done: toRanges(a.done), Received: toRanges(a.received), Progress: a.progress}
		cmd.Commands = a.commands
		acks = command.AppendAck(acks, &cmd)
		b.ackOrder = append(b.ackOrder, a)
	}
	return command.AppendBatch(make([]byte, 0, len(acks)+len(b.Body)+len(h.Node)+48), &h, acks, b.Body)
}

// finishBatch passes each caller the result of its command.
func finishBatch(acks []*pendingAck, dones []DoneFn, res command.BatchResult, index uint64) {
	r := command.NewResultReader(res.Results)
	next := func() (result command.Result, err error) {
		ok, err := r.Next(&result)
		if err == nil && !ok {
			err = ErrNoResult
		}
		return result, err
	}
	for _, a := range acks {
		result, err := next()
		if err == nil && result.Code == command.NotOwner {
			err = errNotOwner
		}
		if err == nil && result.Code != command.OK && !local.Planted("stale-ack-counts") {
			// The shard recorded nothing. Sending PUBREL now would complete a handshake that the session's
			// new owner restarts (I2).
			err = session.ErrStale
		}
		for _, done := range a.dones {
			done(err)
		}
	}
	for _, done := range dones {
		result, err := next()
		if done != nil {
			done(result, index, err)
		}
	}
}

// toRanges sorts sequence numbers and merges consecutive ones into ranges.
func toRanges(seqs []uint64) []command.Range {
	slices.Sort(seqs)
	var out []command.Range
	for _, s := range slices.Compact(seqs) {
		out = command.AppendSeq(out, s)
	}
	return out
}
