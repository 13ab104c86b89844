package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// appendLogical writes the part of a partition's record that replicas agree on.
func (st *streamPartition) appendLogical(dst []byte) []byte {
	b := st.box
	dst = st.appendFlags(putBlob(dst, st.Append(nil)))
	for _, v := range [...]uint64{
		st.sid, b.next, b.count, b.bytes, uint64(st.trimAt), st.unsortedTo,
		st.restoredTo, uint64(st.clockJump), st.duplicates, st.cancelled,
	} {
		dst = putUvarint(dst, v)
	}
	dst = putUvarint(dst, uint64(len(st.forks)))
	for _, end := range st.forks {
		if dst = putUvarint(dst, end.Offset); st.Import != 0 { // the timelines of other streams are consecutive
			dst = putUvarint(dst, uint64(end.Timeline))
		}
	}
	if st.removedAt == 0 {
		dst = putUvarint(dst, uint64(len(st.runs)))
	} else { // the removed messages are a run at offset 0, which no message has
		dst = putUvarint(putUvarint(putUvarint(dst, uint64(len(st.runs)+1)), 0), uint64(st.removedAt))
	}
	for _, run := range st.runs {
		dst = putUvarint(putUvarint(dst, run.first), uint64(run.latest))
	}
	return dst
}

func (s *Shard) loadStream(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	r := recordReader{b: v}
	var config command.StreamConfig
	if config.Decode(r.blob()) != nil || !validStream(key.ClientID, &config) {
		return fmt.Errorf("stream %q: %w", key.ClientID, ErrCorrupt)
	}
	st := newStream(s.makeTenant(key.Tenant), key.ClientID, &config)
	b := st.box
	st.readFlags(&r)
	st.sid = r.uint()
	b.next, b.count, b.bytes, st.trimAt, st.unsortedTo = r.uint(), r.uint(), r.uint(), r.int(), r.uint()
	st.restoredTo, st.clockJump, st.duplicates, st.cancelled = r.uint(), r.int(), r.uint(), r.uint()
	for n := r.uint(); n > 0 && len(r.b) > 0; n-- {
		if st.endTimeline(r.uint()); st.Import != 0 {
			st.forks[len(st.forks)-1].Timeline = r.u32()
		}
	}
	for n := r.uint(); n > 0 && len(r.b) > 0; n-- {
		st.runs = append(st.runs, timeRun{first: r.uint(), latest: r.int()})
	}
	if len(st.runs) > 0 && st.runs[0].first == 0 {
		st.removedAt, st.runs = st.runs[0].latest, st.runs[1:]
	}
	if err := b.readTail(&r); err != nil {
		return err
	}
	st.register(s)
	return r.err("stream")
}
