package message

import "github.com/google/uuid"

// ParseUUID returns the canonical form of a UUID.
func ParseUUID(text string) (string, bool) {
	u, err := uuid.Parse(text)
	return u.String(), err == nil
}
