package partial

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sort"

	"github.com/klauspost/compress/zstd"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A block is closed at blockBytes, and the spool keeps up to cachedBlocks of them decoded. Payloads are stored apart from
// the queues that refer to them, so a reader alternates between several blocks.
const blockBytes, cachedBlocks = 64 << 10, 64

// spool is a temporary file with the records of a backup, in blocks that are compressed and encrypted. Its key is only in
// memory, and it is at most about as large as the backup.
type spool struct {
	file   *os.File
	size   int64
	cipher cipher.AEAD
	enc    *zstd.Encoder
	dec    *zstd.Decoder
	cache  [cachedBlocks]struct {
		of      *block
		records []record
	}
}

type block struct {
	firstKey []byte
	offset   int64
	length   int
}

type record struct{ key, value []byte }

func openSpool() (_ *spool, err error) {
	s, key := new(spool), make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	algorithm, err := aes.NewCipher(key)
	if err == nil {
		s.cipher, err = cipher.NewGCM(algorithm)
	}
	if err == nil {
		s.enc, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	}
	if err == nil {
		s.dec, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	}
	if err == nil {
		s.file, err = os.CreateTemp("", "flotilla-restore-")
	}
	if err != nil {
		return nil, spoolError(err)
	}
	_ = os.Remove(s.file.Name()) // so that a killed command leaves nothing; Windows allows it only after close
	return s, nil
}

func spoolError(err error) error {
	return fmt.Errorf("use a temporary file (set TMPDIR to a directory with space for the backup): %w", err)
}

func (s *spool) close() {
	s.dec.Close()
	_ = s.file.Close() // its content is no longer needed
	_ = os.Remove(s.file.Name())
}

func (s *spool) nonce(offset int64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, s.cipher.NonceSize()-8), uint64(offset))
}

func (s *spool) write(firstKey, plain []byte) (block, error) {
	packed := s.enc.EncodeAll(plain, nil)
	sealed := s.cipher.Seal(packed[:0], s.nonce(s.size), packed, nil)
	b := block{firstKey: firstKey, offset: s.size, length: len(sealed)}
	if _, err := s.file.Write(sealed); err != nil {
		return b, spoolError(err)
	}
	s.size += int64(len(sealed))
	return b, nil
}

// read returns the records of the i-th block of a section. They never change.
func (s *spool) read(b *block, i int) ([]record, error) {
	cached := &s.cache[i%cachedBlocks]
	if cached.of == b {
		return cached.records, nil
	}
	data := make([]byte, b.length)
	_, err := s.file.ReadAt(data, b.offset)
	if err == nil {
		data, err = s.cipher.Open(data[:0], s.nonce(b.offset), data, nil)
	}
	if err == nil {
		data, err = s.dec.DecodeAll(data, nil)
	}
	if err != nil {
		return nil, spoolError(err)
	}
	next := func() (field []byte) {
		n, size := binary.Uvarint(data)
		field, data = data[size:][:n:n], data[size:][n:]
		return field
	}
	cached.of, cached.records = b, nil
	for len(data) > 0 {
		cached.records = append(cached.records, record{next(), next()})
	}
	return cached.records, nil
}

// section has the records of one shard.
type section struct {
	spool  *spool
	blocks []block
	// open is the block that is being written.
	open, firstKey, lastKey []byte
}

var _ state.Store = (*section)(nil)

func (s *section) add(k, v []byte) error {
	if bytes.Compare(k, s.lastKey) <= 0 {
		return errors.New("the records are out of order")
	}
	if s.lastKey = append(s.lastKey[:0], k...); len(s.open) == 0 {
		s.firstKey = bytes.Clone(k)
	}
	s.open = append(binary.AppendUvarint(s.open, uint64(len(k))), k...)
	s.open = append(binary.AppendUvarint(s.open, uint64(len(v))), v...)
	if len(s.open) < blockBytes {
		return nil
	}
	return s.flush()
}

func (s *section) flush() error {
	if len(s.open) == 0 {
		return nil
	}
	b, err := s.spool.write(s.firstKey, s.open)
	s.blocks, s.open = append(s.blocks, b), s.open[:0]
	return err
}

// Get implements state.Store.
func (s *section) Get(key []byte) (value []byte, _ error) {
	missing := state.ErrNotFound
	err := s.Iterate(key, nil, func(k, v []byte) bool {
		if bytes.Equal(k, key) {
			value, missing = bytes.Clone(v), nil
		}
		return false
	})
	if err != nil {
		return nil, err
	}
	return value, missing
}

// Iterate implements state.Store.
func (s *section) Iterate(lower, upper []byte, fn func(k, v []byte) bool) error {
	after := sort.Search(len(s.blocks), func(i int) bool { return bytes.Compare(s.blocks[i].firstKey, lower) > 0 })
	for i := max(after-1, 0); i < len(s.blocks); i++ {
		records, err := s.spool.read(&s.blocks[i], i)
		if err != nil {
			return err
		}
		from := sort.Search(len(records), func(j int) bool { return bytes.Compare(records[j].key, lower) >= 0 })
		for _, r := range records[from:] {
			if upper != nil && bytes.Compare(r.key, upper) >= 0 || !fn(r.key, r.value) {
				return nil
			}
		}
	}
	return nil
}

// NewBatch implements state.Store. Only a write-back calls it, and a shard of a backup has none.
func (*section) NewBatch() state.Batch { panic("a backup is read-only") }
