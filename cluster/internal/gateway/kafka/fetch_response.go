package kafka

import (
	"bufio"
	"encoding/binary"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
)

// writeBuffer limits the buffer that joins the small parts of a response.
const writeBuffer = 16 << 10

// send writes the response, in version 4 to 11. The codec would need all records in one slice, and a payload can have
// hundreds of megabytes.
func (f *fetch) send(h *header) error {
	be := binary.BigEndian
	b := be.AppendUint32(be.AppendUint32(make([]byte, 4, 256), h.correlation), 0) // the throttle time
	if h.version >= 7 {
		b = be.AppendUint32(be.AppendUint16(b, 0), 0) // the error and the fetch session
	}
	b = be.AppendUint32(b, uint32(len(f.topics)))
	var segments []segment
	var messages, records int
	for _, t := range f.topics {
		b = be.AppendUint32(append(be.AppendUint16(b, uint16(len(t.name))), t.name...), uint32(len(t.parts)))
		for _, p := range t.parts {
			size := sizeOf(p.records)
			b = be.AppendUint32(f.appendPartition(b, h.version, p), uint32(size))
			if size > 0 {
				segments, b = append(append(segments, segment{bytes: b}), p.records...), nil
				messages, records = messages+p.messages, records+size
			}
		}
	}
	segments = append(segments, segment{bytes: b})
	size := sizeOf(segments)
	be.PutUint32(segments[0].bytes, uint32(size-4))
	f.client.Hold(f.held + size - records)
	w := bufio.NewWriterSize(f.client, min(size, writeBuffer))
	for _, s := range segments {
		if err := s.writeTo(w); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	f.met.messages.Add(float64(messages))
	f.met.bytes.Add(float64(records))
	return nil
}

// appendPartition adds the fields that precede the records.
func (f *fetch) appendPartition(b []byte, version int16, p *part) []byte {
	const none = 1<<64 - 1 // -1
	e, earliest, latest := p.err, uint64(none), uint64(none)
	if p.messages > 0 {
		e = nil // the next fetch runs into the error again
	} else if e == nil && p.reader.down.Load() {
		e = kerr.NotLeaderForPartition
	}
	if r := p.reader; r != nil && !r.describedAt.IsZero() {
		if earliest, latest = r.earliest(), r.latest(); e == nil {
			latest = max(latest, p.position) // a position inside a jump is at the end too
		}
	}
	be := binary.BigEndian
	b = be.AppendUint16(be.AppendUint32(b, uint32(p.index)), uint16(f.met.code(e)))
	b = be.AppendUint64(be.AppendUint64(b, latest), latest) // the high watermark and the last stable offset
	if version >= 5 {
		b = be.AppendUint64(b, earliest)
	}
	if b = be.AppendUint32(b, 0); version >= 11 { // no aborted transactions
		b = be.AppendUint32(b, 1<<32-1) // no preferred replica
	}
	return b
}

// segment is a part of a response: bytes in memory, or a large payload.
type segment struct {
	bytes   []byte
	content io.ReaderAt
	size    int // of content
}

func sizeOf(segments []segment) (n int) {
	for _, s := range segments {
		n += len(s.bytes) + s.size
	}
	return n
}

func (s segment) writeTo(w io.Writer) error {
	if s.content == nil {
		_, err := w.Write(s.bytes)
		return err
	}
	_, err := io.CopyN(w, io.NewSectionReader(s.content, 0, int64(s.size)), int64(s.size))
	return err
}
