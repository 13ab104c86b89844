package store

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// A snapshot stream is: a header {magic, version, group, index, CRC}; blocks
// {length, pairs, CRC}; a trailer {length 0, blocks, pairs, CRC over the block CRCs}. A pair is key
// length, key, value length, value. All checksums are CRC32C.
const (
	streamMagic   = "FLSS"
	streamVersion = 1
	headerLen     = 4 + 1 + 4 + 8 + 4
	trailerLen    = 4 + 8 + 8 + 4 + 4
	blockBytes    = 64 << 10
	// maxBlockBytes bounds one block, and so one record. A reader allocates only as the bytes arrive.
	maxBlockBytes = 1 << 30
)

// StreamHead is the header of a stream.
type StreamHead struct {
	Group uint32
	Index uint64 // raft's index of the snapshot; the state is at or after it
}

func (h StreamHead) encode() []byte {
	b := append(make([]byte, 0, headerLen), streamMagic...)
	b = append(b, streamVersion)
	b = binary.BigEndian.AppendUint32(b, h.Group)
	b = binary.BigEndian.AppendUint64(b, h.Index)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, Castagnoli))
}

func decodeStreamHead(b []byte) (StreamHead, error) {
	if string(b[:4]) != streamMagic || binary.LittleEndian.Uint32(b[headerLen-4:]) != crc32.Checksum(b[:headerLen-4], Castagnoli) {
		return StreamHead{}, fmt.Errorf("%w: snapshot header", ErrCorrupt)
	}
	if b[4] != streamVersion {
		return StreamHead{}, fmt.Errorf("%w: snapshot has format %d", ErrIdentity, b[4])
	}
	return StreamHead{Group: binary.BigEndian.Uint32(b[5:]), Index: binary.BigEndian.Uint64(b[9:])}, nil
}

// StreamReader produces a stream from a Pebble snapshot, on demand.
type StreamReader struct {
	s        *StateDB
	snap     *pebble.Snapshot
	it       *pebble.Iterator
	prefix   []byte
	end      []byte
	limit    int   // of a block, in bytes
	tooLarge error // ends the stream, but not the node: its disk is healthy

	valid   bool
	done    bool
	buf     []byte // what Read has not returned yet is buf[off:]
	off     int
	blocks  uint64
	pairs   uint64
	sum     uint32
	sizing  bool
	sizeSum int64
}

// NewStreamReader captures the group's generation as it is now. size is exact: raft refuses a stream
// of another length, so the pairs are walked once to measure and once to send.
func (s *StateDB) NewStreamReader(head StreamHead, generation uint32) (r *StreamReader, size int64, err error) {
	if err := s.Enter(); err != nil {
		return nil, 0, err
	}
	r = s.streamOf(head.Group, generation)
	r.sizing = true
	err = r.rewind(head)
	for err == nil && !r.done {
		err = r.fill()
	}
	size = r.sizeSum
	if err == nil {
		r.sizing = false
		err = r.rewind(head)
	}
	if err != nil {
		return nil, 0, errors.Join(err, r.Close())
	}
	return r, size, nil
}

// streamOf captures a generation; the caller has entered.
func (s *StateDB) streamOf(group, generation uint32) *StreamReader {
	return &StreamReader{
		s: s, snap: s.DB.NewSnapshot(), prefix: statePrefix(group, generation), end: statePrefix(group, generation+1),
		limit: maxBlockBytes,
	}
}

// NewLiveReader is NewStreamReader for a stream whose size nobody asks for.
func (s *StateDB) NewLiveReader(head StreamHead, generation uint32) (*StreamReader, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	r := s.streamOf(head.Group, generation)
	if err := r.rewind(head); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *StreamReader) rewind(head StreamHead) error {
	if r.it != nil {
		if err := r.it.Close(); err != nil {
			r.it = nil
			return err
		}
	}
	it, err := r.snap.NewIter(&pebble.IterOptions{LowerBound: r.prefix, UpperBound: r.end})
	r.it = it
	if err != nil {
		return err
	}
	r.valid, r.done = it.First(), false
	r.buf, r.off = append(r.buf[:0], head.encode()...), 0
	r.blocks, r.pairs, r.sum = 0, 0, 0
	r.sizeSum = int64(len(r.buf))
	return nil
}

// fill makes the next block, or the trailer.
func (r *StreamReader) fill() error {
	r.buf, r.off = append(r.buf[:0], 0, 0, 0, 0), 0
	for r.valid && len(r.buf) < blockBytes {
		k := r.it.Key()[StatePrefixLen:]
		v, err := r.it.ValueAndErr()
		if err != nil {
			return err
		}
		if len(r.buf)+len(k)+len(v)+2*binary.MaxVarintLen32 > r.limit {
			r.tooLarge = fmt.Errorf("the record %.64q has %d bytes, which is too large for a snapshot or a backup", k, len(v))
			return r.tooLarge
		}
		r.buf = append(binary.AppendUvarint(r.buf, uint64(len(k))), k...)
		r.buf = append(binary.AppendUvarint(r.buf, uint64(len(v))), v...)
		r.pairs++
		r.valid = r.it.Next()
	}
	if err := r.it.Error(); err != nil {
		return err
	}
	n := len(r.buf) - 4
	if n == 0 {
		r.buf = binary.BigEndian.AppendUint64(r.buf, r.blocks)
		r.buf = binary.BigEndian.AppendUint64(r.buf, r.pairs)
		r.buf = binary.LittleEndian.AppendUint32(r.buf, r.sum)
		r.buf = binary.LittleEndian.AppendUint32(r.buf, crc32.Checksum(r.buf, Castagnoli))
		r.done = true
	} else {
		binary.BigEndian.PutUint32(r.buf, uint32(n))
		r.blocks++
		var crc [4]byte
		if !r.sizing {
			binary.LittleEndian.PutUint32(crc[:], crc32.Checksum(r.buf, Castagnoli))
			r.sum = crc32.Update(r.sum, Castagnoli, crc[:])
		}
		r.buf = append(r.buf, crc[:]...)
	}
	r.sizeSum += int64(len(r.buf))
	return nil
}

// Read implements io.Reader.
func (r *StreamReader) Read(p []byte) (int, error) {
	if r.off == len(r.buf) {
		if r.done {
			return 0, io.EOF
		}
		if err := r.fill(); err != nil && r.tooLarge == nil {
			err = fmt.Errorf("read state for a snapshot: %w", err)
			r.s.fst.Fail(err)
			return 0, err
		}
	}
	if r.tooLarge != nil {
		return 0, r.tooLarge
	}
	n := copy(p, r.buf[r.off:])
	r.off += n
	return n, nil
}

// Close implements io.Closer.
func (r *StreamReader) Close() error {
	if r.s == nil {
		return nil
	}
	var err error
	if r.it != nil {
		err = r.it.Close()
	}
	err = errors.Join(err, r.snap.Close())
	r.s.Exit()
	r.s = nil
	return err
}

// ReadStream verifies a stream and gives its pairs to fn, which may be nil. The slices are valid
// during the call only. A stream that ends early, goes on too long or fails a checksum is corrupt.
func ReadStream(src io.Reader, fn func(k, v []byte) error) (StreamHead, error) {
	r := bufio.NewReaderSize(src, blockBytes)
	var hb [headerLen]byte
	if _, err := io.ReadFull(r, hb[:]); err != nil {
		return StreamHead{}, fmt.Errorf("%w: snapshot header: %w", ErrCorrupt, err)
	}
	head, err := decodeStreamHead(hb[:])
	if err != nil {
		return head, err
	}
	var blocks, pairs uint64
	var sum uint32
	var buf []byte
	for {
		var lb [4]byte
		if _, err := io.ReadFull(r, lb[:]); err != nil {
			return head, fmt.Errorf("%w: snapshot block %d: %w", ErrCorrupt, blocks, err)
		}
		n := binary.BigEndian.Uint32(lb[:])
		if n == 0 {
			return head, readTrailer(r, lb, blocks, pairs, sum)
		}
		if n > maxBlockBytes {
			return head, fmt.Errorf("%w: snapshot block %d of %d bytes", ErrCorrupt, blocks, n)
		}
		buf = append(buf[:0], lb[:]...)
		if buf, err = ReadN(r, buf, int(n)+4); err != nil {
			return head, fmt.Errorf("%w: snapshot block %d: %w", ErrCorrupt, blocks, err)
		}
		body, crc := buf[:4+n], buf[4+n:]
		if crc32.Checksum(body, Castagnoli) != binary.LittleEndian.Uint32(crc) {
			return head, fmt.Errorf("%w: checksum mismatch in snapshot block %d", ErrCorrupt, blocks)
		}
		sum = crc32.Update(sum, Castagnoli, crc)
		blocks++
		count, err := eachPair(body[4:], fn)
		pairs += count
		if err != nil {
			return head, err
		}
	}
}

// ReadN appends n bytes of r to buf, growing as they come: a declared length allocates nothing.
func ReadN(r io.Reader, buf []byte, n int) ([]byte, error) {
	for n > 0 {
		step := min(n, blockBytes)
		at := len(buf)
		buf = append(buf, make([]byte, step)...)
		if _, err := io.ReadFull(r, buf[at:]); err != nil {
			return buf, err
		}
		n -= step
	}
	return buf, nil
}

func readTrailer(r *bufio.Reader, length [4]byte, blocks, pairs uint64, sum uint32) error {
	var t [trailerLen]byte
	copy(t[:], length[:])
	if _, err := io.ReadFull(r, t[4:]); err != nil {
		return fmt.Errorf("%w: snapshot trailer: %w", ErrCorrupt, err)
	}
	if binary.LittleEndian.Uint32(t[trailerLen-4:]) != crc32.Checksum(t[:trailerLen-4], Castagnoli) ||
		binary.BigEndian.Uint64(t[4:]) != blocks || binary.BigEndian.Uint64(t[12:]) != pairs ||
		binary.LittleEndian.Uint32(t[20:]) != sum {
		return fmt.Errorf("%w: snapshot trailer", ErrCorrupt)
	}
	if _, err := r.ReadByte(); err != io.EOF {
		return fmt.Errorf("%w: unexpected data after the snapshot trailer", ErrCorrupt)
	}
	return nil
}

func eachPair(b []byte, fn func(k, v []byte) error) (pairs uint64, err error) {
	for len(b) > 0 {
		var k, v []byte
		var ok bool
		if k, b, ok = cutField(b); ok {
			v, b, ok = cutField(b)
		}
		if !ok {
			return pairs, fmt.Errorf("%w: snapshot pair", ErrCorrupt)
		}
		pairs++
		if fn != nil {
			if err := fn(k, v); err != nil {
				return pairs, err
			}
		}
	}
	return pairs, nil
}

func cutField(b []byte) (field, rest []byte, ok bool) {
	n, w := binary.Uvarint(b)
	if w <= 0 || n > uint64(len(b)-w) {
		return nil, nil, false
	}
	return b[w : w+int(n)], b[w+int(n):], true
}
