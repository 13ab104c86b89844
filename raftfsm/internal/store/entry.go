package store

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

const (
	LogKeyLen    = 12
	EntryHeadLen = 4 + 8 + 1 + 8
)

// Castagnoli is the table of all checksums on the disk.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EntrySize is the size of an entry on disk.
func EntrySize(log *raft.Log) int {
	return LogKeyLen + EntryHeadLen + uvarintLen(uint64(len(log.Extensions))) + len(log.Extensions) + len(log.Data)
}

func uvarintLen(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// PutLogKey writes an entry's key in the shared log.
func PutLogKey(k []byte, group uint32, index uint64) {
	binary.BigEndian.PutUint32(k, group)
	binary.BigEndian.PutUint64(k[4:], index)
}

// PutEntry writes an entry's value: CRC32C over key and rest, term, type, time, extensions, data.
func PutEntry(v, key []byte, log *raft.Log) {
	binary.LittleEndian.PutUint64(v[4:], log.Term)
	v[12] = byte(log.Type)
	binary.LittleEndian.PutUint64(v[13:], uint64(unixNano(log.AppendedAt)))
	n := EntryHeadLen + binary.PutUvarint(v[EntryHeadLen:], uint64(len(log.Extensions)))
	n += copy(v[n:], log.Extensions)
	copy(v[n:], log.Data)
	binary.LittleEndian.PutUint32(v, entryCRC(key, v))
}

func entryCRC(key, v []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, v[4:])
}

// GetEntry decodes a value that it may keep slices of.
func GetEntry(key, v []byte, log *raft.Log) error {
	if len(v) < EntryHeadLen || len(key) != LogKeyLen {
		return fmt.Errorf("%w: entry of %d bytes", ErrCorrupt, len(v))
	}
	index := binary.BigEndian.Uint64(key[4:])
	if binary.LittleEndian.Uint32(v) != entryCRC(key, v) {
		return fmt.Errorf("%w: checksum mismatch in entry %d", ErrCorrupt, index)
	}
	n, w := binary.Uvarint(v[EntryHeadLen:])
	body := v[EntryHeadLen:]
	if w <= 0 || n > uint64(len(body)-w) {
		return fmt.Errorf("%w: extensions of entry %d", ErrCorrupt, index)
	}
	body = body[w:]
	*log = raft.Log{Index: index, Term: binary.LittleEndian.Uint64(v[4:]), Type: raft.LogType(v[12]), Data: body[n:]}
	if n > 0 {
		log.Extensions = body[:n:n]
	}
	if at := int64(binary.LittleEndian.Uint64(v[13:])); at != 0 {
		log.AppendedAt = time.Unix(0, at)
	}
	return nil
}

// unixNano is 0 for the zero time, which the bootstrap's entry has.
func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
