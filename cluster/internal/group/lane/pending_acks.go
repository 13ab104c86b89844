package lane

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// PendingAcks returns the acknowledgements of a connection that may not be committed yet, as commands that
// another node can propose. They also stay in this lane, because applying them twice has no effect.
func (l *Lane) PendingAcks(ref command.SessionRef) (acks []command.Ack) {
	ranges := func(seqs []uint64) []command.Range {
		// SealBatch compacts the list in place, which can leave zeros at its end.
		return toRanges(slices.DeleteFunc(slices.Clone(seqs), func(seq uint64) bool { return seq == 0 }))
	}
	l.Mu.Lock()
	for _, b := range l.batchesLocked() {
		if a := b.acks[ref]; a != nil {
			acks = append(acks, command.Ack{
				Ref: ref, SentTo: a.sentTo, Done: ranges(a.done), Received: ranges(a.received), Commands: slices.Clone(a.commands),
			})
		}
	}
	heirs := l.heirs
	l.Mu.Unlock()
	for _, h := range heirs {
		acks = append(acks, h.PendingAcks(ref)...)
	}
	return acks
}
