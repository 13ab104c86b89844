package sink

import (
	"errors"
	"fmt"
)

type collision struct{ error }

func (c collision) Unwrap() error { return c.error }

// Collision rejects a record because the target has a different one with its message ID. That may be the same record
// after a trigger or an application has changed it, so the dead letter does not count toward the circuit breaker.
func Collision(err error) error { return collision{Reject(err)} }

// IsCollision reports whether an error comes from Collision.
func IsCollision(err error) bool { return errors.As(err, new(collision)) }

// Uncompared rejects a record whose message ID the target has, if the user may not read the stored record.
func Uncompared(conflict error) error {
	return Collision(fmt.Errorf("%w; the user may not read the stored record, so this may be a duplicate", conflict))
}

// CannotCompare is the warning of a target that lacks the permission to recognize duplicates.
func CannotCompare(permission string) string {
	return "without " + permission + ", a duplicate is not recognized, and becomes a dead letter"
}
