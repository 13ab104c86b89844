package datagram

import (
	"encoding/binary"

	"golang.org/x/crypto/cryptobyte"
)

// The port reads just enough of the plaintext headers (RFC 6347, RFC 9146) to find the association of a record.

// Content types.
const (
	typeChangeCipherSpec = 20
	typeAlert            = 21
	typeHandshake        = 22
	typeApplicationData  = 23
	typeConnectionID     = 25
)

// Handshake message types.
const (
	messageClientHello        = 1
	messageHelloVerifyRequest = 3
)

const (
	version10 = 0xfeff // clients put it on the records of their first flight
	version12 = 0xfefd

	recordHeader    = 13
	handshakeHeader = 12
	// finishedSize is the plaintext of a Finished message.
	finishedSize = handshakeHeader + 12
	// maxRecord is the size of the read buffer of pion/dtls.
	maxRecord = 8192
	// maxPlaintext is the most that the protocol allows in a record.
	maxPlaintext = 1 << 14
)

// connectionID is what a client puts into its records, so that they are recognized from any address.
type connectionID [8]byte

// record is one DTLS record. Its slices point into the datagram.
type record struct {
	raw      []byte // with the header
	body     []byte
	kind     uint8
	epoch    uint16
	sequence uint64
	cid      connectionID // with typeConnectionID
}

// nextRecord cuts the first record from a datagram. It is false for anything that DTLS 1.2 without
// renegotiation cannot contain.
func nextRecord(datagram []byte) (r record, rest []byte, ok bool) {
	s := cryptobyte.String(datagram)
	var version uint16
	var body cryptobyte.String
	if !s.ReadUint8(&r.kind) || !s.ReadUint16(&version) || !s.ReadUint16(&r.epoch) || !s.ReadUint48(&r.sequence) ||
		r.kind == typeConnectionID && !s.CopyBytes(r.cid[:]) || !s.ReadUint16LengthPrefixed(&body) {
		return record{}, nil, false
	}
	switch r.kind {
	case typeChangeCipherSpec:
		ok = r.epoch == 0
	case typeAlert, typeHandshake:
		ok = r.epoch <= 1
	case typeApplicationData, typeConnectionID:
		ok = r.epoch == 1
	}
	if !ok || len(body) == 0 || version != version10 && version != version12 {
		return record{}, nil, false
	}
	r.raw, r.body = datagram[:len(datagram)-len(s)], body
	return r, s, true
}

func (r record) isHello() bool {
	return r.kind == typeHandshake && r.epoch == 0 && r.body[0] == messageClientHello
}

// hello is a fragment of a ClientHello.
type hello struct {
	second bool // it answers a HelloVerifyRequest
	start  bool // it is the first fragment, which has the fields below
	random [32]byte
	cookie []byte
}

// parseHello reads a record for which isHello is true. The record must contain one fragment, and a first
// fragment must reach to the end of the cookie: no client fragments more finely.
func parseHello(r record) (h hello, ok bool) {
	s := cryptobyte.String(r.body)
	var length, offset uint32
	var sequence uint16
	var fragment, session, cookie cryptobyte.String
	if !s.Skip(1) || !s.ReadUint24(&length) || !s.ReadUint16(&sequence) || !s.ReadUint24(&offset) ||
		!s.ReadUint24LengthPrefixed(&fragment) || !s.Empty() ||
		sequence > 1 || length > maxRecord || offset+uint32(len(fragment)) > length {
		return h, false
	}
	h.second, h.start = sequence == 1, offset == 0
	if !h.start {
		return h, true
	}
	ok = fragment.Skip(2) && fragment.CopyBytes(h.random[:]) && fragment.ReadUint8LengthPrefixed(&session) &&
		fragment.ReadUint8LengthPrefixed(&cookie)
	h.cookie = cookie
	return h, ok
}

// cookieOf returns the cookie of a datagram that starts with a HelloVerifyRequest, or nil.
func cookieOf(datagram []byte) []byte {
	const before = handshakeHeader + 3 // the version and the length of the cookie
	r, _, ok := nextRecord(datagram)
	if !ok || r.kind != typeHandshake || r.epoch != 0 || len(r.body) <= before || r.body[0] != messageHelloVerifyRequest {
		return nil
	}
	return r.body[before:]
}

// encryptedPart returns the sequence number and the size of the encrypted record in a datagram that pion/dtls
// has written. There is at most one, at the end.
func encryptedPart(datagram []byte) (sequence uint64, size int, ok bool) {
	for len(datagram) >= recordHeader {
		if epochAndSequence := binary.BigEndian.Uint64(datagram[3:]); epochAndSequence>>48 != 0 {
			return epochAndSequence & (1<<48 - 1), len(datagram), true
		}
		datagram = datagram[min(len(datagram), recordHeader+int(binary.BigEndian.Uint16(datagram[11:]))):]
	}
	return 0, 0, false
}

// renumber sets the sequence number of a plaintext record. No MAC and no transcript covers that number.
func renumber(raw []byte, sequence uint32) {
	binary.BigEndian.PutUint64(raw[3:], uint64(sequence)) // the upper two bytes are the epoch, 0
}
