package snclient

import (
	"hash/crc32"
	"slices"
	"time"
)

const (
	// A copy of a QoS 2 PUBLISH can arrive after its PUBREL, and then looks like a new message. The client
	// ignores such copies of the last lateCopies messages for lateWindow. If one is a new message after all, the
	// gateway retransmits it.
	lateCopies = 8
	lateWindow = 10 * time.Second
)

// fingerprint identifies a QoS 2 message. The message ID alone is not enough: the gateway may have lost the
// session, and no CONNACK says so. The topic ID is left out, because it can change between retransmissions.
type fingerprint struct {
	id  uint16
	sum uint32
}

func fingerprintOf(id uint16, payload []byte) fingerprint {
	return fingerprint{id: id, sum: crc32.ChecksumIEEE(payload)}
}

type release struct {
	fingerprint
	at time.Time
}

// inbound is the receiver's state for QoS 2.
type inbound struct {
	held       map[uint16]fingerprint // delivered, and awaiting the PUBREL
	released   []release              // oldest first
	delivering int                    // messages that are with the application
}

func (in *inbound) reset() { in.held, in.released = nil, nil }

func (in *inbound) hold(f fingerprint) {
	if in.held == nil {
		in.held = map[uint16]fingerprint{}
	}
	in.held[f.id] = f
}

func (in *inbound) holds(f fingerprint) bool {
	held, ok := in.held[f.id]
	return ok && held == f
}

func (in *inbound) release(id uint16) {
	f, ok := in.held[id]
	if !ok {
		return
	}
	delete(in.held, id)
	if len(in.released) == lateCopies {
		in.released = slices.Delete(in.released, 0, 1)
	}
	in.released = append(in.released, release{fingerprint: f, at: time.Now()})
}

func (in *inbound) justReleased(f fingerprint) bool {
	return slices.ContainsFunc(in.released, func(r release) bool {
		return r.fingerprint == f && time.Since(r.at) < lateWindow
	})
}
