package session

import (
	"encoding/binary"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/session/internal/outbox"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// detailBits is the number of low bits of a fingerprint that hash RETAIN and the properties. The other bits hash the
// topic and the payload, and they alone identify a PUBLISH with DUP: a client may rebuild the packet with a new trace
// context, or without properties (I2).
const detailBits = 24

// identify sets the fingerprint of a QoS 2 publish. If the packet ID is held for another message, the client has
// forgotten that exchange, so identify frees the ID (I1, I19). It returns false if the reader must stop.
func (in *inbound) identify(p *mqtt.Publish) bool {
	if planted("held-id-ignores-content") {
		return true
	}
	sum, ok := fingerprint(p)
	in.msg.Fingerprint = sum
	in.mu.Lock()
	defer in.mu.Unlock()
	switch held := in.ids.Fingerprint(p.PacketID); {
	case !ok: // an acknowledgement and a refusal could both be false
		in.endLocked(causeOf(closeBackend, "the payload of a QoS 2 publish could not be read"))
		return false
	case held == 0 || held == sum:
		return true
	case p.Dup && held>>detailBits == sum>>detailBits:
		in.msg.Fingerprint = held
		return true
	}
	// A PUBCOMP or a refusal that is still due for the old message would free the ID of the new one.
	sameID := func(o *owed) bool { return o.PacketID == p.PacketID }
	in.life.waitLocked(func() bool { return !in.life.isClosing() && in.acks.ContainsFunc(sameID) })
	in.ids.Free(p.PacketID)
	return !in.life.isEnding()
}

// Fingerprint returns the command.Message.Fingerprint of a QoS 2 publish, or 0 if its payload cannot be read.
func Fingerprint(p *mqtt.Publish) uint64 {
	sum, _ := fingerprint(p)
	return sum
}

// fingerprint hashes the content of a PUBLISH: the resolved topic, RETAIN, the payload, and
// the properties that subscribers receive unchanged. It returns 0 and false if the payload cannot be read. Shards
// store fingerprints, so the function must never change.
func fingerprint(p *mqtt.Publish) (sum uint64, ok bool) {
	var h xxhash.Digest
	begin := func(kind byte, n uint64, name, value []byte) {
		head := [13]byte{kind}
		binary.BigEndian.PutUint64(head[1:], n)
		binary.BigEndian.PutUint32(head[9:], uint32(len(name)))
		h.Reset()
		_, _ = h.Write(head[:])
		_, _ = h.Write(name)
		_, _ = h.Write(value)
	}
	// A sum ignores the order, which a library that keeps properties in a map may change. The decoder has validated them.
	details := uint64(bit(p.Retain))
	_ = mqtt.ReadProps(p.Props, func(prop mqtt.Property) bool {
		begin(byte(prop.ID), uint64(prop.Num), prop.Key, prop.Value)
		details += h.Sum64()
		return true
	})
	begin(0, 0, p.Topic, p.Payload)
	if !hashContent(&h, p.Content, p.ContentSize) {
		return 0, false
	}
	return max(h.Sum64()<<detailBits|details%(1<<detailBits), 1), true
}

// hashContent adds a payload outside of memory to h, and reports whether it could read all of it.
func hashContent(h *xxhash.Digest, content io.ReaderAt, size int) bool {
	buf := make([]byte, min(size, outbox.PieceBytes))
	for off := 0; off < size; off += len(buf) {
		piece := buf[:min(len(buf), size-off)]
		if n, _ := content.ReadAt(piece, int64(off)); n < len(piece) {
			return false
		}
		_, _ = h.Write(piece)
	}
	return true
}
