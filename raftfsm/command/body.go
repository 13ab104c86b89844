package command

import "io"

// A payload that is too large for one command travels in parts: a node uploads them to a shard one by one, so
// that the commands of others pass between them, and the message that follows names the upload.

const (
	// PartSize is the length of all parts of a payload but the last, in bytes.
	PartSize = 256 << 10
	// LargePayload is the payload from which on a message travels without it, in bytes.
	LargePayload = 512 << 10
)

// Body names a payload that does not stand in its message.
type Body struct {
	// Size is its length in bytes, 0 if the payload is in the message.
	Size uint64
	// Upload names it to the shard, or the node, that the message is sent to.
	Upload uint64
	// ID is its number in the shard that has stored it, and Sum the hash of its bytes there.
	ID, Sum uint64
}

// sharedBit marks the number of a shared upload. Ordinary uploads count from 1 and never reach it.
const sharedBit = 1 << 63

// SharedUpload returns the upload number for the payload that a shard stores under an id. Every node computes
// the same number, so a message may name the upload of any node. Such a message also gives Sum, and does not
// use the upload up. It gives ID if it is sent to the shard that retains the payload, which then needs no upload.
// Shared uploads need feature level 9.
func SharedUpload(shard uint32, id uint64) uint64 {
	return sharedBit | uint64(shard)<<48 | id&(1<<48-1)
}

// Shared reports whether Upload is the number of a shared upload.
func (b Body) Shared() bool { return b.Upload&sharedBit != 0 }

// Content reads a payload that does not stand in its message.
type Content interface{ io.ReaderAt }

// PayloadSize is the length of the payload, wherever it is.
func (m *Message) PayloadSize() int { return len(m.Payload) + int(m.Body.Size) }

// Part brings the next part of an upload. The upload belongs to the lane that carries it and ends with it,
// unless a message takes it before. Results: OK, Invalid (it is not the next part).
type Part struct {
	// Upload numbers the uploads of a node's process.
	Upload uint64
	// Index counts the parts from 0.
	Index uint32
	Data  []byte
	// Drop ends an upload that no message will name.
	Drop bool
}

// AppendPart adds the command. Fields: 1 upload, 2 index, 3 data, 4 drop.
func AppendPart(dst []byte, p *Part) []byte {
	dst, mark := begin(dst, KindPart)
	dst = putUint(dst, 1, p.Upload)
	dst = putUint(dst, 2, uint64(p.Index))
	dst = putBytes(dst, 3, p.Data)
	dst = putBool(dst, 4, p.Drop)
	return closeAt(dst, mark)
}

// Decode reads the payload of a part command. It aliases b.
func (p *Part) Decode(b []byte) error {
	*p = Part{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			p.Upload = f.uint()
		case 2:
			p.Index = f.u32()
		case 3:
			p.Data = f.bytes()
		case 4:
			p.Drop = f.bool()
		}
	}
	return f.err("part")
}

// Fields of a body within a message: 1 size, 2 upload, 3 id, 4 sum.

func (b *Body) size() int {
	return sizeUint(b.Size) + sizeUint(b.Upload) + sizeUint(b.ID) + sizeUint(b.Sum)
}

func (b *Body) append(dst []byte) []byte {
	return putUint(putUint(putUint(putUint(dst, 1, b.Size), 2, b.Upload), 3, b.ID), 4, b.Sum)
}

func (f *fields) body(b *Body) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			b.Size = in.max(1 << 40)
		case 2:
			b.Upload = in.uint()
		case 3:
			b.ID = in.uint()
		case 4:
			b.Sum = in.uint()
		}
	}
	f.bad = f.bad || in.bad
}
