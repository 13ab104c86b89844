package state

import "fmt"

// The key of a shelf's record is keyShelf, the ID of the shelf, one of these bytes, and what its comment names.
const (
	shelfJob    = 'j' // number: a shelvedJob
	shelfDue    = 't' // round due number: the index of the jobs by the end of their delays
	shelfLine   = 'k' // hash: the keyLine of a job
	shelfLength = 'n' // ^count label 0 hash: the index of the lines with jobs behind their heads, longest first
)

// shelfPrefix is the length of a key up to that byte, inclusive.
const shelfPrefix = 10

// indexValue is the value of each entry of an index.
var indexValue = []byte{0}

func (f *shelf) key(kind byte, numbers ...uint64) string {
	key := append(keyU64(make([]byte, 0, 40), keyShelf, f.id), kind)
	for _, n := range numbers {
		key = appendU64(key, n)
	}
	return string(key)
}

func (f *shelf) dueKey(job *shelvedJob) string {
	return f.key(shelfDue, job.round, uint64(job.due), job.num)
}

func splitDueKey(key string) (round uint64, due int64, num uint64) {
	b := []byte(key[shelfPrefix:])
	return beUint64(b), int64(beUint64(b[8:])), beUint64(b[16:])
}

func (f *shelf) lengthKey(l *keyLine) string {
	return f.key(shelfLength, ^l.count) + l.label + string(appendU64([]byte{0}, l.hash))
}

// longestLine returns the key with the most jobs behind a job of the shelf, and their number. f may be nil.
func (f *shelf) longestLine() (key string, jobs uint64) {
	if f == nil || f.longest == "" {
		return "", 0
	}
	rest := f.longest[shelfPrefix:]
	return rest[8 : len(rest)-9], ^beUint64([]byte(rest[:8]))
}

func shelfRecordHash(key string, value []byte) uint64 {
	return fold(stringHash(keyShelf, key), recordHash(keyShelf, value))
}

func (f *shelf) put(s *Shard, key string, value []byte) {
	f.sum.add(shelfRecordHash(key, value))
	s.putRecord(key, value)
}

func (f *shelf) remove(s *Shard, key string, value []byte) {
	f.sum.sub(shelfRecordHash(key, value))
	s.putRecord(key, nil)
}

// index adds an entry to an index, and keeps its first key up to date.
func (f *shelf) index(s *Shard, first *string, key string) {
	if f.put(s, key, indexValue); *first == "" || key < *first {
		*first = key
	}
}

// unindex undoes index. A search passes over deleted records, so it begins at the removed key, and only if there are others.
func (f *shelf) unindex(s *Shard, first *string, key string, others bool) {
	if f.remove(s, key, indexValue); !others {
		*first = ""
	} else if key == *first {
		*first = s.firstRecord(key, f.key(key[shelfPrefix-1]+1))
	}
}

func (j *shelvedJob) record() []byte {
	dst := putUvarint(putUvarint(make([]byte, 0, 24), j.round), uint64(j.due))
	return putUvarint(putFlag(putUvarint(dst, uint64(j.attempts)), j.timedOut), j.hash)
}

func (f *shelf) addJob(s *Shard, job *shelvedJob) {
	f.put(s, f.key(shelfJob, job.num), job.record())
	f.index(s, &f.firstDue, f.dueKey(job))
}

func (f *shelf) removeJob(s *Shard, job *shelvedJob) {
	f.remove(s, f.key(shelfJob, job.num), job.record())
	if f.unindex(s, &f.firstDue, f.dueKey(job), f.count > 1); f.firstDue == "" && f.count > 1 {
		s.fail(fmt.Errorf("%d waiting retries have no due time: %w", f.count-1, ErrCorrupt))
	}
}

// job reads the record of a job, if there is one. The read lock is enough.
func (f *shelf) job(s *Shard, num uint64) (job shelvedJob, ok bool, err error) {
	v, err := s.getRecord(f.key(shelfJob, num))
	if err != nil || v == nil {
		return job, false, err
	}
	r := recordReader{b: v}
	job.round = r.uint()
	job.retry = retry{num: num, due: r.int(), attempts: r.u32(), timedOut: r.flag()}
	job.hash = r.uint()
	return job, true, r.err("waiting retry")
}

// nextJob returns the first job from a number on, or noSeq.
func (f *shelf) nextJob(s *Shard, from uint64) uint64 {
	key := s.firstRecord(f.key(shelfJob, from), f.key(shelfJob+1))
	if key == "" {
		return noSeq
	}
	return beUint64([]byte(key[shelfPrefix:]))
}

// line returns a copy of the line of a key whose head is on the shelf, or nil. f may be nil. An error fails the shard.
func (f *shelf) line(s *Shard, hash uint64) *keyLine {
	if f == nil {
		return nil
	}
	v, err := s.getRecord(f.key(shelfLine, hash))
	if s.fail(err) || v == nil {
		return nil
	}
	r := recordReader{b: v}
	if l := r.keyLine(); !s.fail(r.err("line of a key")) {
		return l
	}
	return nil
}

// replaceLine adds, changes or removes a line. was is nil if it is new, and l is nil to remove it.
func (f *shelf) replaceLine(s *Shard, was, l *keyLine) {
	if was != nil {
		f.remove(s, f.key(shelfLine, was.hash), was.append(nil))
		f.behind -= was.count
	}
	if l != nil {
		f.put(s, f.key(shelfLine, l.hash), l.append(nil))
		if f.behind += l.count; l.count > 0 {
			f.index(s, &f.longest, f.lengthKey(l))
		}
	}
	if was != nil && was.count > 0 { // after the new entry, so that a line that grows causes no search
		f.unindex(s, &f.longest, f.lengthKey(was), f.behind > 0)
	}
}

func (f *shelf) span() (lo, hi []byte) {
	return keyU64(nil, keyShelf, f.id), keyU64(nil, keyShelf, f.id+1)
}

// delete deletes all records of a shelf. f may be nil.
func (f *shelf) delete(s *Shard) {
	if f != nil {
		lo, hi := f.span()
		s.ops.add(storeOp{key: lo, hi: hi})
	}
}

// scan visits the stored records of a shelf, and returns their sum.
func (f *shelf) scan(st Store, visit func(kind byte, value []byte)) (have sum, err error) {
	lo, hi := f.span()
	err = st.Iterate(lo, hi, func(k, v []byte) bool {
		if have.add(shelfRecordHash(string(k), v)); len(k) >= shelfPrefix {
			visit(k[shelfPrefix-1], v)
		}
		return true
	})
	return have, err
}

// append writes the shelf's part of the partition's record.
func (f *shelf) append(dst []byte) []byte {
	for _, v := range [...]uint64{f.id, f.count, f.behind, f.round, uint64(f.wakeAt), f.low, f.sum.lo, f.sum.hi} {
		dst = putUvarint(dst, v)
	}
	return putBlob(putBlob(dst, f.firstDue), f.longest)
}

func (r *recordReader) shelf(q *declared) {
	f := &shelf{id: r.uint(), count: r.uint(), behind: r.uint(), round: r.uint(), wakeAt: r.int(), low: r.uint()}
	f.sum, f.firstDue, f.longest = sum{lo: r.uint(), hi: r.uint()}, r.string(), r.string()
	if len(f.firstDue) != shelfPrefix+24 || f.longest != "" && len(f.longest) < shelfPrefix+17 {
		r.bad = true
	}
	if q.shelf = f; q.keys != nil {
		q.keys.behind += f.behind
	}
}
