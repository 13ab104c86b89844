package mqtt

import (
	"encoding/binary"
	"io"
)

// Spool holds a payload outside of memory. It is written from its beginning to its end, and then read.
type Spool interface {
	io.Writer
	io.ReaderAt
}

// Reserver is a Spool that wants to know the size of its payload before the first write.
type Reserver interface {
	// Reserve may block until there is space.
	Reserve(size int)
}

// spoolBuffer is what passes through memory at a time, in bytes.
const spoolBuffer = 32 << 10

// spooling is a PUBLISH whose payload is on its way into a Spool.
type spooling struct {
	to         Spool
	size, left int // bytes, and how many are still to come
}

// DiscardSpooled makes the reader discard the payloads that it would spool from now on. Their Content is unreadable.
func (r *Reader) DiscardSpooled() {
	if r.lim.Spool != nil {
		r.lim.Spool = func() (Spool, error) { return discard{}, nil }
	}
}

// discard is a Spool that keeps nothing.
type discard struct{}

func (discard) Write(p []byte) (int, error)       { return len(p), nil }
func (discard) ReadAt([]byte, int64) (int, error) { return 0, io.ErrUnexpectedEOF }

// spools tells whether the payload of a packet goes into a Spool.
func (r *Reader) spools(first byte, total int) bool {
	return r.lim.Spool != nil && r.ver != 0 && first>>4 == byte(TypePublish) && total > r.lim.SpoolFrom
}

// publishHead is how many bytes of a PUBLISH stand before its payload. If b does not tell yet, it is how many
// are needed to go on.
func publishHead(b []byte, hdr int, v Version) (n int, known bool) {
	if n = hdr + 2; len(b) < n {
		return n, false
	}
	n += int(binary.BigEndian.Uint16(b[hdr:]))
	if b[0]>>1&3 != 0 {
		n += 2
	}
	if v != V5 {
		return n, true
	}
	if len(b) <= n {
		return n + 1, false
	}
	props, w := varint(b[n:])
	switch {
	case w == 0:
		return len(b) + 1, false
	case w < 0:
		return n + 4, true // the decoder will find it
	}
	return n + w + int(props), true
}

// beginSpool takes the bytes before the payload, and what has come of that. It reads more if those are not
// all there.
func (r *Reader) beginSpool(hdr, total int) error {
	b := r.buf[r.r:r.w]
	head, known := publishHead(b, hdr, r.ver)
	head = min(head, total)
	if head > int(r.whole()) {
		return r.refuse(tooLarge(r.ver))
	}
	if !known || len(b) < head {
		return r.fill(head)
	}
	if _, err := r.decode(b[:head:head], hdr); err != nil {
		return err
	}
	to, err := r.lim.Spool()
	if err != nil {
		return err
	}
	if res, ok := to.(Reserver); ok {
		res.Reserve(total - head)
	}
	r.size = total
	r.spool = &spooling{to: to, size: total - head, left: total - head}
	come := b[head:min(total, len(b))]
	r.r += head + len(come)
	return r.spool.write(come)
}

func (s *spooling) write(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	_, err := s.to.Write(b)
	s.left -= len(b)
	return err
}

// endSpool reads the rest of the payload past the read buffer, which still has the topic.
func (r *Reader) endSpool() (Packet, error) {
	b := r.lim.Buffers.get(spoolBuffer)
	defer r.lim.Buffers.put(b)
	s := r.spool
	for idle := 0; s.left > 0; {
		n, err := r.src.Read(b.b[:min(len(b.b), s.left)])
		if werr := s.write(b.b[:n]); werr != nil {
			return nil, werr
		}
		switch {
		case s.left == 0:
		case err == io.EOF:
			return nil, io.ErrUnexpectedEOF
		case err != nil:
			return nil, err
		}
		if idle++; n > 0 {
			idle = 0
		} else if idle == 100 {
			return nil, io.ErrNoProgress
		}
	}
	r.spool = nil
	r.pub.Content, r.pub.ContentSize = s.to, s.size
	return &r.pub, nil
}
