package message

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/google/uuid"
)

// NewID makes a UUIDv7 for a message whose source gives none.
func NewID() string { return uuid.Must(uuid.NewV7()).String() }

// FixedID makes the UUIDv7 of the nth message of a sequence. The same arguments give the same id.
func FixedID(at time.Time, sequence string, n int64) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", n, sequence))
	id := uuid.UUID(sum[:16])
	binary.BigEndian.PutUint64(id[:], uint64(max(at.UnixMilli(), 0))<<16|0x7000|uint64(n)&0xfff)
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}

// DerivedID is the id of the new message that a connector makes of another one. It keeps the time.
func DerivedID(id, connector string) string {
	derived := uuid.NewSHA1(uuid.Nil, []byte(connector+" "+id))
	if old, ok := version7(id); ok {
		copy(derived[:8], old[:8])
	}
	return derived.String()
}

// TimeOf returns the millisecond in a UUIDv7. Other ids have no time.
func TimeOf(id string) (time.Time, bool) {
	u, ok := version7(id)
	if !ok {
		return time.Time{}, false
	}
	at := time.UnixMilli(int64(binary.BigEndian.Uint64(u[:]) >> 16)).UTC()
	return at, at.Year() <= 9999 // RFC 3339 cannot write a later one
}

// Fraction spreads the ids of one millisecond over its nanoseconds. Ids never meet if their maker counts
// in the twelve bits behind the time, as nodes and connectors do.
func Fraction(id string) time.Duration {
	const perCount = uint64(time.Millisecond) >> 12
	sum := xxhash.Sum64String(id)
	if u, ok := version7(id); ok {
		return time.Duration(binary.BigEndian.Uint64(u[:])&0xfff*perCount + sum%perCount)
	}
	return time.Duration(sum % uint64(time.Millisecond))
}

func version7(id string) (uuid.UUID, bool) {
	u, err := uuid.Parse(id)
	return u, err == nil && u.Version() == 7 && u.Variant() == uuid.RFC4122
}
