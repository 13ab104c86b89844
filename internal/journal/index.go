package journal

import (
	"encoding/binary"
	"io"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

const (
	pageRows = 512
	// pageSize is the size of a page in a file: its rows and their checksum.
	pageSize = pageRows*8 + 4
	// dataPerPage is how many bytes of blocks share one page, so that an index adds at most an eighth.
	dataPerPage = 32 << 10
	allChunks   = ^uint64(0)
)

// page is a part of 64 Bloom filters, one for each chunk of a segment: bit n of every row belongs to chunk n.
// All probes of a key fall into one page, so one read finds the chunks that may contain the key.
type page [pageRows]uint64

// index has a number of pages that is a power of two.
type index []page

// The keys of an index. They are stored in files, so the hash must never change.
func clientKey(id string) uint64   { return xxhash.Sum64String(id) }
func topicKey(topic string) uint64 { return xxhash.Sum64String(topic) * spread }
func tenantKey(id string) uint64   { return ^xxhash.Sum64String(id) }

func newIndex(segmentSize int64) index {
	return make(index, 1<<(bits.Len64(uint64(max(1, segmentSize/dataPerPage)))-1))
}

func pageOf(key uint64, pages int) int { return int(key>>32) & (pages - 1) }

func (x index) add(key uint64, chunk int) {
	p, bit := &x[pageOf(key, len(x))], uint64(1)<<chunk
	p[key%pageRows] |= bit
	p[key>>9%pageRows] |= bit
	p[key>>18%pageRows] |= bit
}

// chunks returns a bit for each chunk that may contain the key.
func (p *page) chunks(key uint64) uint64 {
	return p[key%pageRows] & p[key>>9%pageRows] & p[key>>18%pageRows]
}

// shrink merges the halves of the index for as long as no filter gets more than a third full.
func (x index) shrink() index {
	var set [maxChunks]int
	for i := range x {
		for _, row := range &x[i] {
			for ; row != 0; row &= row - 1 {
				set[bits.TrailingZeros64(row)]++
			}
		}
	}
	fullest := 0
	for _, n := range set {
		fullest = max(fullest, n)
	}
	for half := len(x) / 2; half > 0 && 3*fullest <= half*pageRows; half /= 2 {
		for i := range half {
			for r := range pageRows {
				x[i][r] |= x[half+i][r]
			}
		}
		x = x[:half]
	}
	return x
}

func (x index) appendTo(b []byte) []byte {
	for i := range x {
		start := len(b)
		for _, row := range &x[i] {
			b = binary.LittleEndian.AppendUint64(b, row)
		}
		b = binary.LittleEndian.AppendUint32(b, checksum(b[start:]))
	}
	return b
}

// readPage reads the page at an offset of a file.
func readPage(f io.ReaderAt, offset int64, p *page) error {
	var b [pageSize]byte
	if _, err := f.ReadAt(b[:], offset); err != nil {
		return err
	}
	if checksum(b[:pageSize-4]) != binary.LittleEndian.Uint32(b[pageSize-4:]) {
		return errDamaged
	}
	for i := range p {
		p[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return nil
}
