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

// spooling is a packet on its way past the buffer. Its first bytes may go to a Stage, and its payload into a Spool.
type spooling struct {
	first      byte
	hdr        int   // the size of the fixed header
	to         Spool // nil unless the payload is spooled
	size       int   // of a spooled payload
	left, kept int   // the bytes that are still to come, and those of them for the Stage
}

func (s *spooling) qos() byte { return s.first >> 1 & 3 }

// DiscardSpooled makes the reader discard the payloads that it would spool from now on. Their Content is unreadable.
// Of a PUBLISH that it would stage, it keeps only the QoS. It no longer calls the Stager.
func (r *Reader) DiscardSpooled() {
	if r.discarding = true; r.lim.Spool != nil {
		r.lim.Spool = func() (Spool, error) { return discard{}, nil }
	}
}

// discard is a Spool and a Stage that keeps nothing.
type discard struct{}

func (discard) Write(p []byte) (int, error)       { return len(p), nil }
func (discard) ReadAt([]byte, int64) (int, error) { return 0, io.ErrUnexpectedEOF }
func (discard) Add([]byte)                        {}
func (discard) End() ([]byte, error)              { return nil, io.ErrUnexpectedEOF }
func (discard) Close()                            {}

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

// beginSpool takes what has come of a packet that is staged or whose payload is spooled. It reads more if it
// first needs the bytes before the payload.
func (r *Reader) beginSpool(hdr, total int) error {
	b := r.buf[r.r:min(r.w, r.r+total)]
	head, known, spooled := total, true, r.spools(b[0], total)
	if spooled {
		head, known = publishHead(b, hdr, r.ver)
		head = min(head, total)
	}
	if head > int(r.whole()) {
		return r.refuse(tooLarge(r.ver))
	}
	kept := 0
	if known && r.stages(b[0], head) {
		kept = head
	} else if !known || len(b) < head {
		return r.fill(head)
	}
	r.forget()
	s := &spooling{first: b[0], hdr: hdr, size: total - head, left: total, kept: kept}
	if r.stages(b[0], total) {
		if err := r.beginStage(s); err != nil {
			return err
		}
	}
	come := b
	if kept == 0 {
		if _, err := r.decode(b[:head:head], hdr); err != nil {
			return err
		}
		come, s.left = b[head:], s.size
	}
	if spooled {
		to, err := r.lim.Spool()
		if err != nil {
			r.Release()
			return err
		}
		if res, ok := to.(Reserver); ok {
			res.Reserve(s.size)
		}
		s.to = to
	}
	r.size, r.spool = total, s
	r.r += len(b)
	return r.pass(come)
}

// pass gives the next bytes of the packet to its Stage or its Spool.
func (r *Reader) pass(b []byte) error {
	s := r.spool
	s.left -= len(b)
	if n := min(s.kept, len(b)); n > 0 {
		r.stage.Add(b[:n])
		s.kept, b = s.kept-n, b[n:]
	}
	if len(b) == 0 {
		return nil
	}
	_, err := s.to.Write(b)
	return err
}

// endSpool reads the rest of the packet past the read buffer, which may still have the topic.
func (r *Reader) endSpool() (p Packet, err error) {
	s := r.spool
	for idle := 0; s.left > 0; {
		n, err := r.passMore()
		if err != nil {
			return nil, err
		}
		if idle++; n > 0 {
			idle = 0
		} else if idle == 100 {
			return nil, io.ErrNoProgress
		}
	}
	if r.filled = false; r.stage == nil {
		r.spool, p = nil, &r.pub
	} else if p, err = r.endStage(s); err != nil {
		return nil, err
	}
	if s.to != nil {
		r.pub.Content, r.pub.ContentSize = s.to, s.size
	}
	return p, nil
}

// passMore reads once. A slow sender gets a small buffer, because it holds that for long.
func (r *Reader) passMore() (int, error) {
	s, size := r.spool, firstBuffer
	if r.filled {
		size = spoolBuffer
	}
	b := r.lim.Buffers.get(size)
	defer r.lim.Buffers.put(b)
	n, err := r.src.Read(b.b[:min(size, s.left)])
	r.filled = n >= firstBuffer
	if werr := r.pass(b.b[:n]); werr != nil || s.left == 0 {
		return n, werr
	}
	if err == io.EOF {
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}
