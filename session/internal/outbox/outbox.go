package outbox

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
)

const (
	// A chunk starts with chunkBytes and is sealed at sealBytes, so that a long outbox never copies its contents.
	chunkBytes, sealBytes = 2 << 10, 16 << 10
	// RefBytes is the size from which Add keeps a reference. Below it, another buffer in writev costs more than a copy.
	RefBytes = 4 << 10
	// PieceBytes is the maximum size of one write. A client must accept that much within the write timeout.
	PieceBytes = 32 << 10
)

type chunk struct{ b []byte }

var pool = sync.Pool{New: func() any { return &chunk{b: make([]byte, 0, chunkBytes)} }}

// release returns c to the pool, unless it is nil or a large packet has grown it.
func (c *chunk) release() {
	if c != nil && cap(c.b) <= 2*sealBytes {
		c.b = c.b[:0]
		pool.Put(c)
	}
}

// Outbox holds encoded packets in order until the writer takes them. The zero value is empty, and holds no buffer.
type Outbox struct {
	before []Batch // each ends with a spooled payload, and precedes segs
	segs   net.Buffers
	owned  []*chunk // the segments that return to the pool
	tail   *chunk   // the open segment
	// bytes are not yet written, and include those that the writer has taken.
	bytes, taken int
	// These are the bytes of spooled payloads that wait, and that the writer has taken.
	spooled, spooledTaken int
	takenContent          io.ReaderAt
}

// Grow returns a buffer to which the caller appends a packet of about n bytes.
func (o *Outbox) Grow(n int) []byte {
	if o.tail != nil && len(o.tail.b)+n > sealBytes {
		o.seal()
	}
	if o.tail == nil {
		o.tail = pool.Get().(*chunk)
	}
	return o.tail.b
}

// Commit takes back the buffer that Grow has returned.
func (o *Outbox) Commit(b []byte) {
	o.bytes += len(b) - len(o.tail.b)
	o.tail.b = b
}

// Add adds an encoded packet. If it has RefBytes or more, the caller must not change it afterwards.
func (o *Outbox) Add(b []byte) {
	if len(b) < RefBytes {
		o.Commit(append(o.Grow(len(b)), b...))
		return
	}
	o.seal()
	o.segs = append(o.segs, b)
	o.bytes += len(b)
}

// AddContent adds a spooled payload after its packet header.
func (o *Outbox) AddContent(c io.ReaderAt, size int) {
	o.seal()
	b := Batch{segs: o.segs, owned: o.owned, content: c, contentSize: size, bytes: o.bytes + size - o.taken}
	for i := range o.before {
		b.bytes -= o.before[i].bytes
	}
	o.segs, o.owned, o.before = nil, nil, append(o.before, b)
	o.bytes += size
	o.spooled += size
}

func (o *Outbox) seal() {
	if o.tail != nil && len(o.tail.b) > 0 {
		o.segs, o.owned, o.tail = append(o.segs, o.tail.b), append(o.owned, o.tail), nil
	}
}

// Len returns the number of bytes that are not yet written.
func (o *Outbox) Len() int { return o.bytes }

// Waiting returns the number of bytes that the writer has not taken.
func (o *Outbox) Waiting() int { return o.bytes - o.taken }

// Spooled returns how many of the waiting bytes are not in memory.
func (o *Outbox) Spooled() int { return o.spooled }

// InMemory returns how many of the unwritten bytes are in memory.
func (o *Outbox) InMemory() int { return o.bytes - o.spooled - o.spooledTaken }

// HasContent reports whether an unwritten spooled payload matches. match must accept nil.
func (o *Outbox) HasContent(match func(io.ReaderAt) bool) bool {
	return match(o.takenContent) || slices.ContainsFunc(o.before, func(b Batch) bool { return match(b.content) })
}

// Take returns the waiting packets up to the first spooled payload. Written must precede the next Take.
func (o *Outbox) Take() (b Batch) {
	o.taken = o.bytes
	switch {
	case len(o.before) > 0:
		b, o.before[0] = o.before[0], Batch{}
		if o.before = o.before[1:]; len(o.before) == 0 {
			o.before = nil
		}
		o.taken, o.spooledTaken, o.takenContent = b.bytes, b.contentSize, b.content
		o.spooled -= b.contentSize
	case len(o.segs) == 0 && len(o.tail.b) <= PieceBytes:
		b.one, o.tail = o.tail, nil
	default:
		o.seal()
		b.segs, b.owned, o.segs, o.owned = o.segs, o.owned, nil, nil
	}
	return b
}

// Written removes the batch that was taken, and returns its size.
func (o *Outbox) Written() (n int) {
	n, o.bytes = o.taken, o.bytes-o.taken
	o.taken, o.spooledTaken, o.takenContent = 0, 0, nil
	return n
}

// Discard drops the waiting packets. The garbage collector frees their buffers.
func (o *Outbox) Discard() {
	o.tail, o.segs, o.owned, o.before = nil, nil, nil, nil
	o.bytes, o.spooled = o.taken, 0
}

// Batch is a sequence of packets that the writer has taken. It needs no lock.
type Batch struct {
	one   *chunk // the common case, which allocates nothing; otherwise segs
	segs  net.Buffers
	owned []*chunk
	// content is a spooled payload that follows segs. bytes is then the size of both.
	content            io.ReaderAt
	contentSize, bytes int
}

// Pacer controls the writes of a batch.
type Pacer interface {
	// BetweenWrites is called before each write but the first.
	BetweenWrites()
	// Retry reports whether to continue after a write that made progress and then failed.
	Retry(err error) bool
}

// Write writes the batch in pieces, and releases its buffers.
func (b *Batch) Write(w io.Writer, p Pacer) error {
	err := b.writeBuffers(w, p)
	b.one.release()
	for _, c := range b.owned {
		c.release()
	}
	buf := make([]byte, min(PieceBytes, b.contentSize))
	for off := 0; err == nil && off < b.contentSize; off += len(buf) {
		buf = buf[:min(len(buf), b.contentSize-off)]
		if n, err := b.content.ReadAt(buf, int64(off)); n < len(buf) {
			return fmt.Errorf("read the payload of a message: %w", err)
		}
		p.BetweenWrites()
		err = (&Batch{one: &chunk{b: buf}}).writeBuffers(w, p)
	}
	return err
}

func (b *Batch) writeBuffers(w io.Writer, p Pacer) error {
	for ; ; p.BetweenWrites() {
		n, err := b.writePiece(w)
		if err == nil && len(b.segs) == 0 || err != nil && (n == 0 || !p.Retry(err)) {
			return err
		}
	}
}

// writePiece writes up to PieceBytes, and removes what was written from b.
func (b *Batch) writePiece(w io.Writer) (n int64, err error) {
	if b.one != nil {
		n, err := w.Write(b.one.b)
		b.one.b = append(b.one.b[:0], b.one.b[n:]...)
		return int64(n), err
	}
	k := 0
	for room := PieceBytes; k < len(b.segs) && room > 0; k++ {
		if s := b.segs[k]; len(s) > room {
			b.segs = slices.Replace(b.segs, k, k+1, s[:room], s[room:])
		}
		room -= len(b.segs[k])
	}
	segs := b.segs[:k:k]
	if v, ok := w.(interface {
		WriteBuffers(*net.Buffers) (int64, error)
	}); ok {
		n, err = v.WriteBuffers(&segs)
	} else {
		n, err = segs.WriteTo(w)
	}
	b.segs = b.segs[k-len(segs):] // the connection consumes them in place
	return n, err
}
