package quicport

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/quic-go/quic-go"
)

// A connection ID consists of random bytes and a checksum. It has the greatest length that QUIC allows, because
// quic-go sends a stateless reset only for a datagram of more than 42 bytes, and a PINGREQ must get one.
const (
	idRandom   = 16
	idLength   = idRandom + 4
	saltLength = 8
)

// connectionIDs issues the connection IDs of a listener, and recognizes them without a table, also after a restart.
// The checksum only tells garbage from traffic. quic-go authenticates each packet.
type connectionIDs struct{ salt [saltLength]byte }

func newConnectionIDs(resetKey *[32]byte) *connectionIDs {
	salt := sha256.Sum256(append([]byte("connection IDs"), resetKey[:]...))
	return &connectionIDs{salt: [saltLength]byte(salt[:])}
}

// GenerateConnectionID implements quic.ConnectionIDGenerator.
func (g *connectionIDs) GenerateConnectionID() (quic.ConnectionID, error) {
	var id [idLength]byte
	_, _ = rand.Read(id[:idRandom])
	binary.BigEndian.PutUint32(id[idRandom:], g.checksum(id[:]))
	return quic.ConnectionIDFromBytes(id[:]), nil
}

// ConnectionIDLen implements quic.ConnectionIDGenerator.
func (g *connectionIDs) ConnectionIDLen() int { return idLength }

// issued reports whether b begins with an ID of this listener.
func (g *connectionIDs) issued(b []byte) bool {
	return len(b) >= idLength && binary.BigEndian.Uint32(b[idRandom:]) == g.checksum(b)
}

func (g *connectionIDs) checksum(id []byte) uint32 {
	var salted [saltLength + idRandom]byte
	copy(salted[copy(salted[:], g.salt[:]):], id)
	return uint32(xxhash.Sum64(salted[:]))
}
