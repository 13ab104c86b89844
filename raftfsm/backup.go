package raftfsm

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A backup file is: the magic; the length of the header (4 bytes), the header as JSON, a CRC; a section for
// each group; a trailer {'E', sections, SHA-256 of everything before it, CRC}; the magic of the end. A
// section is {'S', group, index}, blocks {length, raw length, zstd, CRC}, and an end {0, 0, blocks, raw
// bytes, CRC over the CRCs of the blocks, CRC}. What the blocks of a section hold is a snapshot stream
// (stream.go), which has checksums of its own. Numbers are big endian, but for the CRCs (CRC32C, little
// endian), as in all files of this package.
const (
	backupMagic = "FLTBKUP\x01" // the last byte is the format
	// backupFormatSplit is the format of a backup with Ranges. Its layout is the same, but a program that knows
	// no splits must refuse it.
	backupFormatSplit = 2

	backupEndMagic = "FLTBKEND"
	backupSection  = 'S'
	backupTrailer  = 'E'
	sectionHeadLen = 1 + 4 + 8
	sectionEndLen  = 4 + 4 + 8 + 8 + 4 + 4
	backupTailLen  = 1 + 4 + sha256.Size + 4 + len(backupEndMagic)
	// backupBlock is how many bytes of a stream are compressed together.
	backupBlock = 256 << 10
	// maxBackupHeader bounds what a reader allocates for the header: some hundred bytes for each group.
	maxBackupHeader = 4 << 20
)

// BackupHeader says what a backup holds.
type BackupHeader struct {
	Format       int           `json:"format"`
	ClusterID    string        `json:"cluster_id"`
	CreatedAt    time.Time     `json:"created_at"`
	Version      string        `json:"version"`
	FeatureLevel uint32        `json:"feature_level"`
	Shards       uint32        `json:"shards"`
	Slots        int           `json:"slots"`
	SlotHash     string        `json:"slot_hash"`
	SlotMap      string        `json:"slot_map"` // SHA-256 of the slot map
	Groups       []BackupGroup `json:"groups"`
	// Ranges describes every shard, starting with shard 1. It is empty if no shard was ever split.
	Ranges []BackupRange `json:"ranges,omitempty"`
	// MedianDateMS is the median of the nodes' wall clocks in unix ms, or 0 in an older backup. Unlike CreatedAt,
	// it does not depend on the clock of one node.
	MedianDateMS int64 `json:"median_date_ms,omitempty"`
}

// BackupRange is the place of a shard in the slot map, and its history.
type BackupRange struct {
	FirstSlot  uint16 `json:"first_slot"`
	LastSlot   uint16 `json:"last_slot"`
	Generation uint32 `json:"generation"`
	// Parent is the shard from which this one was split, or 0.
	Parent uint32 `json:"parent,omitempty"`
}

// BootstrapShards returns the number of shards with which the cluster was bootstrapped.
func (h *BackupHeader) BootstrapShards() uint32 {
	for i, r := range h.Ranges {
		if r.Parent != 0 {
			return uint32(i)
		}
	}
	return h.Shards
}

// CheckShards returns an error unless a cluster has the backup's shards, or can get them by splitting. parents
// has the parent of each of the cluster's shards, starting with shard 1, and 0 for a shard from the bootstrap.
func (h *BackupHeader) CheckShards(parents []uint32) error {
	first := h.BootstrapShards()
	remedy := fmt.Sprintf("bootstrap a cluster with settings.shards: %d (flotilla start --set settings.shards=%d) and restore there", first, first)
	own := uint32(len(parents))
	if i := slices.IndexFunc(parents, func(p uint32) bool { return p != 0 }); i >= 0 {
		own = uint32(i)
	}
	switch {
	case own != first && len(h.Ranges) == 0 && int(own) == len(parents):
		return fmt.Errorf("the backup is from a cluster with %d shards, but this one has %d: %s", first, own, remedy)
	case own != first:
		return fmt.Errorf("the backup is from a cluster that was bootstrapped with %d shards, but this one was bootstrapped with %d: %s", first, own, remedy)
	}
	for i := int(own); i < len(parents); i++ {
		if i >= len(h.Ranges) || h.Ranges[i].Parent != parents[i] {
			return fmt.Errorf("shard %d of this cluster comes from a split that the backup does not have: leave split.auto off, %s", i+1, remedy)
		}
	}
	return nil
}

// BackupGroup is what a backup holds of one group, as of one applied index.
type BackupGroup struct {
	Group   uint32 `json:"group"`
	Kind    string `json:"kind"`
	Index   uint64 `json:"index"`
	Term    uint64 `json:"term"`
	ClockMS int64  `json:"clock_ms,omitempty"`
	// Digest is that of a replica at the index, Content that of what a restore brings back. Hex.
	Digest  string `json:"digest"`
	Content string `json:"content_digest,omitempty"`

	Sessions      int    `json:"sessions,omitempty"`
	Subscriptions int    `json:"subscriptions,omitempty"`
	Shares        int    `json:"shares,omitempty"`
	Messages      uint64 `json:"messages,omitempty"`
	Retained      int    `json:"retained,omitempty"`
	Originated    int    `json:"originated,omitempty"`
	Inbound       int    `json:"inbound,omitempty"`
	// Holdings are missing if an older version has captured the group.
	state.Holdings
}

// BackupWriter writes a backup file. It holds some blocks in memory, however large the state is.
type BackupWriter struct {
	w        io.Writer
	sum      hash.Hash
	enc      *zstd.Encoder
	sections uint32
	raw, buf []byte
	err      error
}

// NewBackupWriter writes the header.
func NewBackupWriter(w io.Writer, h *BackupHeader) (*BackupWriter, error) {
	h.Format = int(backupMagic[len(backupMagic)-1])
	if len(h.Ranges) > 0 {
		h.Format = backupFormatSplit
	}
	head, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("encode the header of the backup: %w", err)
	}
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("compress the backup: %w", err)
	}
	b := &BackupWriter{w: w, sum: sha256.New(), enc: enc, raw: make([]byte, backupBlock)}
	out := append([]byte(backupMagic), binary.BigEndian.AppendUint32(nil, uint32(len(head)))...)
	out[len(backupMagic)-1] = byte(h.Format)
	out = append(out, head...)
	b.write(binary.LittleEndian.AppendUint32(out, crc32.Checksum(out, store.Castagnoli)))
	return b, b.err
}

func (b *BackupWriter) write(p []byte) {
	if b.err != nil {
		return
	}
	b.sum.Write(p)
	_, b.err = b.w.Write(p)
}

// Section writes the stream of a group. moved is told of the bytes read, and may be nil.
func (b *BackupWriter) Section(group uint32, index uint64, src io.Reader, moved func(n int)) error {
	head := binary.BigEndian.AppendUint32([]byte{backupSection}, group)
	b.write(binary.BigEndian.AppendUint64(head, index))
	b.sections++
	var blocks, raw uint64
	sum := uint32(0)
	for b.err == nil {
		n, err := io.ReadFull(src, b.raw)
		if n > 0 {
			b.buf = append(b.buf[:0], 0, 0, 0, 0, 0, 0, 0, 0)
			b.buf = b.enc.EncodeAll(b.raw[:n], b.buf)
			binary.BigEndian.PutUint32(b.buf, uint32(len(b.buf)-8))
			binary.BigEndian.PutUint32(b.buf[4:], uint32(n))
			crc := binary.LittleEndian.AppendUint32(nil, crc32.Checksum(b.buf, store.Castagnoli))
			sum = crc32.Update(sum, store.Castagnoli, crc)
			b.write(append(b.buf, crc...))
			blocks, raw = blocks+1, raw+uint64(n)
			if moved != nil {
				moved(n)
			}
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			break
		}
		if err != nil {
			b.err = fmt.Errorf("read group %d: %w", group, err)
		}
	}
	end := make([]byte, 8, sectionEndLen)
	end = binary.BigEndian.AppendUint64(end, blocks)
	end = binary.BigEndian.AppendUint64(end, raw)
	end = binary.LittleEndian.AppendUint32(end, sum)
	b.write(binary.LittleEndian.AppendUint32(end, crc32.Checksum(end, store.Castagnoli)))
	return b.err
}

// Close writes the trailer. Without it a file is no backup.
func (b *BackupWriter) Close() error {
	if err := b.enc.Close(); err != nil && b.err == nil {
		b.err = err
	}
	tail := binary.BigEndian.AppendUint32([]byte{backupTrailer}, b.sections)
	tail = b.sum.Sum(tail)
	tail = binary.LittleEndian.AppendUint32(tail, crc32.Checksum(tail, store.Castagnoli))
	b.write(append(tail, backupEndMagic...))
	return b.err
}
