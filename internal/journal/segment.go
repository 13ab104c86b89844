package journal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"
)

const (
	fileMagic     = "FLOTJNL"
	formatVersion = 1
	fileHeader    = len(fileMagic) + 1
	fileSuffix    = ".journal"

	blockMagic  = "\xf1JB\x9c"
	blockHeader = len(blockMagic) + 4 + 4
	// blockTarget is the uncompressed size at which a block ends. maxBlock allows for its last record.
	blockTarget = 64 << 10
	maxBlock    = 2 * blockTarget

	maxChunks = 64
	chunkSize = 4 + 3*8 // of a chunk's entry in the footer
	// footerTail is the size of the end of the blocks, the uptime, the numbers of pages and chunks, and the
	// checksum.
	footerTail = 4 + 8 + 2 + 2 + 4

	// The writer seals a segment when its blocks reach a size in this range.
	minSegment, maxSegment = 16 << 10, 4 << 20
	// maxFile bounds the offsets in a file, and what a reader loads of it.
	maxFile = 2 * maxSegment
)

// segment is one file: a header, compressed blocks of records and, once it is sealed, an index and a footer.
// A sealed segment never changes.
type segment struct {
	stream stream
	number uint64
	size   int64 // of the file
	end    int64 // where the blocks end
	chunks []chunk
	uptime int64 // the journal's uptime at the last write, in milliseconds
	pages  int   // of the index in the file

	// Only while the segment is open:
	index  index
	target int64 // the size at which it is sealed
}

// chunk is a run of blocks, and the unit that a query reads.
type chunk struct {
	offset         int64
	oldest, newest int64
	kinds          Kinds
}

func checksum(b []byte) uint32 { return crc32.ChecksumIEEE(b) }

func (g *segment) name() string {
	return fmt.Sprintf("%s-%010d%s", g.stream.policy().name, g.number, fileSuffix)
}

// parseName returns the segment that has this file name, or nil.
func parseName(name string) *segment {
	for id := range streams {
		digits := strings.TrimSuffix(strings.TrimPrefix(name, id.policy().name+"-"), fileSuffix)
		if number, err := strconv.ParseUint(digits, 10, 63); err == nil {
			if g := (&segment{stream: id, number: number}); g.name() == name {
				return g
			}
		}
	}
	return nil
}

// span returns the times of the oldest and the newest record, or zeros if there is none.
func (g *segment) span() (oldest, newest int64) {
	for i, c := range g.chunks {
		if i == 0 {
			oldest, newest = c.oldest, c.newest
		}
		oldest, newest = min(oldest, c.oldest), max(newest, c.newest)
	}
	return oldest, newest
}

// charge is what the segment counts against the size limit. It includes the footer that an open segment will get.
func (g *segment) charge() int64 {
	if g.index == nil {
		return g.size
	}
	return g.size + int64(len(g.index)*pageSize+maxChunks*chunkSize+footerTail)
}

// noteBlock adds the block between two offsets to the chunks and the index of an open segment.
func (g *segment) noteBlock(offset, end int64, records []byte) {
	if n := len(g.chunks); n == 0 || n < maxChunks && offset >= int64(n)*g.target/maxChunks {
		g.chunks = append(g.chunks, chunk{offset: offset, oldest: math.MaxInt64, newest: math.MinInt64})
	}
	n := len(g.chunks) - 1
	c := &g.chunks[n]
	var r Record
	var tenant, client, publisher, topic string
	for size := decodeRecord(records, &r); size > 0; size = decodeRecord(records, &r) {
		records = records[size:]
		c.oldest, c.newest, c.kinds = min(c.oldest, r.At), max(c.newest, r.At), c.kinds|1<<r.Kind
		if r.Tenant != tenant && r.Tenant != "" {
			tenant = r.Tenant
			g.index.add(tenantKey(tenant), n)
		}
		if r.Client != client && r.Client != "" {
			client = r.Client
			g.index.add(clientKey(client), n)
		}
		if r.Publisher != publisher && r.Publisher != "" {
			publisher = r.Publisher
			g.index.add(clientKey(publisher), n)
		}
		if r.Topic != topic && r.Topic != "" {
			topic = r.Topic
			g.index.add(topicKey(topic), n)
		}
	}
	g.end, g.size = end, end
}

// encodeBlock compresses records into a block, reusing the memory of b.
func encodeBlock(b, records []byte) []byte {
	if need := blockHeader + s2.MaxEncodedLen(len(records)); cap(b) < need {
		b = make([]byte, need)
	}
	b = b[:cap(b)]
	body := s2.Encode(b[blockHeader:], records)
	copy(b, blockMagic)
	binary.LittleEndian.PutUint32(b[4:], uint32(len(body)))
	binary.LittleEndian.PutUint32(b[8:], checksum(body))
	return b[:blockHeader+len(body)]
}

// decodeBlock decompresses the block at the start of b into scratch. It returns a size of 0 if there is no
// valid block.
func decodeBlock(b, scratch []byte) (records []byte, size int) {
	if len(b) < blockHeader || string(b[:len(blockMagic)]) != blockMagic {
		return nil, 0
	}
	length := binary.LittleEndian.Uint32(b[4:])
	if length > maxBlock || int(length) > len(b)-blockHeader {
		return nil, 0
	}
	body := b[blockHeader : blockHeader+int(length)]
	if n, err := s2.DecodedLen(body); err != nil || n > maxBlock || checksum(body) != binary.LittleEndian.Uint32(b[8:]) {
		return nil, 0
	}
	records, err := s2.Decode(scratch, body)
	if err != nil {
		return nil, 0
	}
	return records, blockHeader + len(body)
}

// eachBlock visits the valid blocks in b, and reports whether b contains nothing else. After damage it
// continues with the next block. scratch must have maxBlock bytes.
func eachBlock(b, scratch []byte, visit func(offset, end int, records []byte)) (intact bool) {
	intact = true
	for offset := 0; offset < len(b); {
		if records, size := decodeBlock(b[offset:], scratch); size > 0 {
			visit(offset, offset+size, records)
			offset += size
			continue
		}
		intact = false
		skip := bytes.Index(b[offset+1:], []byte(blockMagic))
		if skip < 0 {
			break
		}
		offset += 1 + skip
	}
	return intact
}

// footer encodes the index x and the footer of the segment.
func (g *segment) footer(x index) []byte {
	le := binary.LittleEndian
	b := x.appendTo(make([]byte, 0, len(x)*pageSize+len(g.chunks)*chunkSize+footerTail))
	start := len(b)
	for _, c := range g.chunks {
		b = le.AppendUint32(b, uint32(c.offset))
		b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, uint64(c.oldest)), uint64(c.newest)), uint64(c.kinds))
	}
	b = le.AppendUint64(le.AppendUint32(b, uint32(g.end)), uint64(g.uptime))
	b = le.AppendUint16(le.AppendUint16(b, uint16(len(x))), uint16(len(g.chunks)))
	return le.AppendUint32(b, checksum(b[start:]))
}

// readFooter fills in a sealed segment from its file, which has g.size bytes.
func (g *segment) readFooter(f io.ReaderAt) error {
	var head [fileHeader]byte
	if _, err := f.ReadAt(head[:], 0); err != nil {
		return errDamaged
	}
	if string(head[:len(fileMagic)]) == fileMagic && head[len(fileMagic)] > formatVersion {
		return errNewer
	}
	b := make([]byte, min(g.size, maxChunks*chunkSize+footerTail))
	if _, err := f.ReadAt(b, g.size-int64(len(b))); err != nil || len(b) < footerTail || g.size > maxFile {
		return errDamaged
	}
	le, tail := binary.LittleEndian, b[len(b)-footerTail:]
	end, pages, count := int64(le.Uint32(tail)), int(le.Uint16(tail[12:])), int(le.Uint16(tail[14:]))
	length := count*chunkSize + footerTail
	if length > len(b) || pages == 0 || end+int64(pages*pageSize+length) != g.size {
		return errDamaged
	}
	b = b[len(b)-length:]
	if checksum(b[:length-4]) != le.Uint32(tail[16:]) {
		return errDamaged
	}
	chunks, previous := make([]chunk, count), int64(-1)
	for i := range chunks {
		e := b[i*chunkSize:]
		c := chunk{int64(le.Uint32(e)), int64(le.Uint64(e[4:])), int64(le.Uint64(e[12:])), Kinds(le.Uint64(e[20:]))}
		if c.offset <= previous || c.offset >= end {
			return errDamaged
		}
		chunks[i], previous = c, c.offset
	}
	g.end, g.pages, g.chunks, g.uptime = end, pages, chunks, int64(le.Uint64(tail[4:]))
	return nil
}
