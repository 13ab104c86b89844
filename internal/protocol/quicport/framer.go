package quicport

import (
	"bytes"
	"encoding/binary"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// wholeLimit is the largest packet that the package keeps in memory as a whole.
const wholeLimit = 32 << 10

// head is what the routes need to know of a packet. Its slices are valid until the framer is used again. The head
// of a malformed packet is incomplete, and the session refuses the packet.
type head struct {
	kind  mqtt.Type
	size  int    // of the packet, including the fixed header
	qos   byte   // of a PUBLISH
	id    uint16 // the packet identifier, or 0
	topic []byte // of a PUBLISH
	// refusal says that a PUBREC has an error code, so that no PUBREL follows.
	refusal bool
	// packet is a whole CONNECT, SUBSCRIBE or UNSUBSCRIBE of up to wholeLimit bytes.
	packet []byte
	// earlier are the bytes of the packet that the framer got in earlier calls.
	earlier []byte
}

// parseHead reads the head of the packet that b begins with. If b is too short, it returns how many bytes are
// missing at least.
func parseHead(b []byte) (h head, missing int) {
	const maxLengthBytes = 4
	lengthBytes := b[1:min(len(b), 1+maxLengthBytes)]
	remaining, width := binary.Uvarint(lengthBytes)
	h.kind = mqtt.Type(b[0] >> 4)
	if width == 0 {
		if len(lengthBytes) < maxLengthBytes {
			return h, 1
		}
		width = maxLengthBytes // the length is malformed, so the packet ends here
	}
	body := 1 + width
	h.size = body + int(remaining)
	idAt, end, whole := body, body+2, false
	switch h.kind {
	case mqtt.TypePublish:
		if end <= min(len(b), h.size) {
			idAt = end + int(binary.BigEndian.Uint16(b[body:]))
			end = idAt
		}
		if h.qos = b[0] >> 1 & 3; h.qos > 0 {
			end = idAt + 2
		}
	case mqtt.TypePubrec:
		if end < h.size {
			h.refusal = end < len(b) && mqtt.ReasonCode(b[end]).Failed()
			end++
		}
	case mqtt.TypeConnect, mqtt.TypeSubscribe, mqtt.TypeUnsubscribe:
		if whole = h.size <= wholeLimit; whole {
			end = max(end, h.size)
		}
	}
	if len(b) < min(end, h.size) {
		return h, min(end, h.size) - len(b)
	}
	if end > h.size {
		return h, 0
	}
	if end >= idAt+2 {
		h.id = binary.BigEndian.Uint16(b[idAt:])
	}
	if h.kind == mqtt.TypePublish {
		h.topic = b[body+2 : idAt]
	}
	if whole {
		h.packet = b[:end]
	}
	return h, 0
}

// framer finds the packets in a byte stream that arrives in pieces. It keeps only an incomplete head.
type framer struct {
	part []byte // the start of a packet whose head is incomplete
	left int    // the bytes that are missing of a packet whose head is known
}

// next consumes n bytes of p, which all belong to one packet. If they complete its head, next returns the head and
// true. p is not empty.
func (f *framer) next(p []byte) (n int, h head, ok bool) {
	if f.left > 0 {
		n = min(f.left, len(p))
		f.left -= n
		return n, h, false
	}
	if f.part == nil {
		h, missing := parseHead(p)
		if missing > 0 {
			f.part = bytes.Clone(p)
			return len(p), h, false
		}
		n = min(h.size, len(p))
		f.left = h.size - n
		return n, h, true
	}
	for {
		h, missing := parseHead(f.part)
		if missing == 0 {
			h.earlier = f.part[:len(f.part)-n]
			f.part, f.left = nil, h.size-len(f.part)
			return n, h, true
		}
		if n == len(p) {
			return n, h, false
		}
		more := p[n:min(len(p), n+missing)]
		f.part = append(f.part, more...)
		n += len(more)
	}
}

// inHead reports whether the framer keeps bytes of a packet whose head is incomplete.
func (f *framer) inHead() bool { return f.part != nil }

// atBoundary reports whether the next byte begins a packet.
func (f *framer) atBoundary() bool { return f.part == nil && f.left == 0 }
