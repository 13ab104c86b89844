package amqp

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync/atomic"
)

const (
	// A frame has a type, a channel and a size before its payload, and one byte after it.
	frameStartBytes   = 7
	contentHeaderType = 2
	// The property flags of a content header follow the class, the weight and the size of the body.
	flagsAt                                        = frameStartBytes + 12
	hasContentType, hasContentEncoding, hasHeaders = 0x80, 0x40, 0x20

	// maxDepth and maxEntries are the library's limits for tables and arrays.
	maxDepth, maxEntries = 32, 8192
	// unreadableHeader replaces the headers that screen removes. A publisher that sets it only makes its own
	// message a dead letter.
	unreadableHeader = "x-flotilla-unreadable"
)

// screen removes the headers that the library cannot read from incoming messages. The library would close the
// connection without revealing the delivery tag, so the message could be neither acknowledged nor rejected.
type screen struct {
	net.Conn
	// frameBytes is the negotiated limit. RabbitMQ exceeds it when it adds headers, or if the publisher's is higher.
	frameBytes atomic.Int64

	// Only the library's reading goroutine uses these.
	in     *bufio.Reader
	header bytes.Buffer // the rest of the current frame, if that is a content header
	rest   int64        // the bytes left of any other frame
}

func newScreen(conn net.Conn) *screen { return &screen{Conn: conn, in: bufio.NewReader(conn)} }

func (s *screen) Read(p []byte) (int, error) {
	if s.header.Len() == 0 && s.rest == 0 {
		if err := s.nextFrame(); err != nil {
			return 0, err
		}
	}
	if s.header.Len() > 0 {
		return s.header.Read(p)
	}
	n, err := s.in.Read(p[:min(int64(len(p)), s.rest)])
	s.rest -= int64(n)
	return n, err
}

func (s *screen) nextFrame() error {
	start, err := s.in.Peek(frameStartBytes)
	if err != nil {
		return err
	}
	size := frameStartBytes + int64(binary.BigEndian.Uint32(start[3:])) + 1
	limit := s.frameBytes.Load()
	if start[0] != contentHeaderType || limit == 0 { // the library checks the frames of the login
		s.rest = size
		return nil
	}
	if _, err := io.CopyN(&s.header, s.in, size); err != nil {
		return err
	}
	frame := s.header.Bytes()
	if from, to, ok := findHeaders(frame); ok && (size > limit || !readable('F', frame[from+4:to], 0)) {
		table := append([]byte{byte(len(unreadableHeader))}, unreadableHeader+"V"...)
		frame = slices.Concat(frame[:from], binary.BigEndian.AppendUint32(nil, uint32(len(table))), table, frame[to:])
		binary.BigEndian.PutUint32(frame[3:], uint32(len(frame)-frameStartBytes-1))
		s.header = *bytes.NewBuffer(frame)
	}
	return nil
}

// findHeaders returns the bounds of the table of headers in a content header frame, including its length.
func findHeaders(frame []byte) (from, to int, ok bool) {
	from = flagsAt + 2
	if len(frame) < from || frame[flagsAt]&hasHeaders == 0 {
		return 0, 0, false
	}
	for _, flag := range [...]byte{hasContentType, hasContentEncoding} {
		if frame[flagsAt]&flag != 0 && from < len(frame) {
			from += 1 + int(frame[from])
		}
	}
	size, ok := valueBytes('F', frame[min(from, len(frame)):])
	return from, from + size, ok
}

// readable reports whether the library accepts the entries of a table (kind F) or an array (kind A).
func readable(kind byte, entries []byte, depth int) bool {
	for n := 0; len(entries) > 0; n++ {
		at := 0
		if kind == 'F' {
			at = 1 + int(entries[0]) // after the name
		}
		if n == maxEntries || at >= len(entries) {
			return false
		}
		inner, value := entries[at], entries[at+1:]
		size, ok := valueBytes(inner, value)
		if !ok || (inner == 'F' || inner == 'A') && (depth == maxDepth || !readable(inner, value[4:size], depth+1)) {
			return false
		}
		entries = value[size:]
	}
	return true
}

// valueBytes returns the size of the value at the start of b, if it is complete and the library knows its kind.
func valueBytes(kind byte, b []byte) (_ int, ok bool) {
	var size int64
	switch kind {
	case 'V':
	case 't', 'b', 'B':
		size = 1
	case 's', 'u':
		size = 2
	case 'I', 'i', 'f':
		size = 4
	case 'D':
		size = 5
	case 'l', 'd', 'T':
		size = 8
	case 'S', 'x', 'A', 'F':
		if size = 4; len(b) >= 4 {
			size += int64(binary.BigEndian.Uint32(b))
		}
	default:
		return 0, false
	}
	return int(size), size <= int64(len(b))
}
