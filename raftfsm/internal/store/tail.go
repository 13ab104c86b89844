package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Neither database notices every damage at its very end: Pebble takes a damaged chunk in the last
// block of its WAL for a torn write, and bbolt falls back to the meta page of the transaction before.
// Either would silently take back what was acknowledged. So each group has a small file that says
// what was last made durable. It is written after each such write, without an fsync: it is a lower
// bound, survives the end of the process, and costs a few microseconds. After a power loss it may be
// old and is then of no use, but never wrong. Where the bound is to sink, it is fsynced first.
const (
	TailFile    = "tail"
	tailVersion = 1
	TailLen     = 1 + 4 + 3*8 + 4 + 4
)

// TailRecord is a lower bound of what is durable.
type TailRecord struct {
	Last     uint64 // end of the log
	Term     uint64
	VoteTerm uint64
	VoteSum  uint32 // checksum of whom the vote went to; 0 = not known
}

func (r TailRecord) encode(group uint32) []byte {
	b := append(make([]byte, 0, TailLen), tailVersion)
	b = binary.BigEndian.AppendUint32(b, group)
	for _, v := range []uint64{r.Last, r.Term, r.VoteTerm} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = binary.BigEndian.AppendUint32(b, r.VoteSum)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, Castagnoli))
}

// DecodeTail reads the tail file of a group; false: it is damaged.
func DecodeTail(group uint32, b []byte) (r TailRecord, ok bool) {
	if len(b) != TailLen || b[0] != tailVersion || binary.BigEndian.Uint32(b[1:]) != group ||
		binary.LittleEndian.Uint32(b[TailLen-4:]) != crc32.Checksum(b[:TailLen-4], Castagnoli) {
		return r, false
	}
	return TailRecord{
		Last: binary.BigEndian.Uint64(b[5:]), Term: binary.BigEndian.Uint64(b[13:]),
		VoteTerm: binary.BigEndian.Uint64(b[21:]), VoteSum: binary.BigEndian.Uint32(b[29:]),
	}, true
}

// Tail writes the record. While the log has unsynced appends, only the goroutine that completes them uses it.
// Otherwise raft's main goroutine does, or the group before and after raft runs. They call Log.Sync first.
type Tail struct {
	group uint32
	f     vfs.File
	fst   *FailStop
	dead  func() bool
	Now   TailRecord
}

// OpenTail reads the record of a group. A record that is missing or damaged bounds nothing.
func OpenTail(fs vfs.FS, dir string, group uint32, fst *FailStop, dead func() bool) (*Tail, error) {
	path := fs.PathJoin(dir, TailFile)
	t := &Tail{group: group, fst: fst, dead: dead}
	b, err := ReadFile(fs, path, TailLen+1)
	if err != nil && !oserror.IsNotExist(err) && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read %s: %w", TailFile, err)
	}
	t.Now, _ = DecodeTail(group, b)
	if t.f, err = fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified); err != nil {
		return nil, fmt.Errorf("open %s: %w", TailFile, err)
	}
	return t, SyncDir(fs, dir)
}

// raise notes what is durable now.
func (t *Tail) raise(change func(r *TailRecord)) error {
	before := t.Now
	change(&t.Now)
	if t.Now == before || t.dead() {
		return nil
	}
	return t.write()
}

// lower makes the log's bound sink, before the log itself does.
func (t *Tail) lower(last uint64) error {
	if t.Now.Last <= last || t.dead() {
		return nil
	}
	t.Now.Last = last
	if err := t.write(); err != nil {
		return err
	}
	if err := t.f.Sync(); err != nil {
		err = fmt.Errorf("fsync %s of group %d: %w", TailFile, t.group, err)
		t.fst.Fail(err)
		return err
	}
	return nil
}

func (t *Tail) write() error {
	if _, err := t.f.WriteAt(t.Now.encode(t.group), 0); err != nil {
		err = fmt.Errorf("write %s of group %d: %w", TailFile, t.group, err)
		t.fst.Fail(err)
		return err
	}
	return nil
}

// Close closes the file, and fsyncs it before if nothing has failed.
func (t *Tail) Close(clean bool) error {
	var err error
	if clean {
		err = t.f.Sync()
	}
	return errors.Join(err, t.f.Close())
}

// Check says why log and votes are not what they were.
func (t *Tail) Check(end uint64, f VoteFacts) error {
	r := t.Now
	switch {
	case end < r.Last:
		return fmt.Errorf("log ends at %d, but was written up to %d", end, r.Last)
	case f.Term < r.Term || f.VoteTerm < r.VoteTerm:
		return fmt.Errorf("votes of term %d are older than those of term %d that were written", f.Term, max(r.Term, r.VoteTerm))
	case f.VoteTerm == r.VoteTerm && r.VoteSum != 0 && f.VoteSum != r.VoteSum:
		return fmt.Errorf("vote in term %d is not the one that was written", f.VoteTerm)
	}
	return nil
}
