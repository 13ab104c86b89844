package sink

import "errors"

type collision struct{ error }

func (c collision) Unwrap() error { return c.error }

// Collision rejects a record because the target has a different one with its message ID. That may be the same record
// after a trigger or an application has changed it, so the dead letter does not count toward the circuit breaker.
func Collision(err error) error { return collision{Reject(err)} }

// IsCollision reports whether an error comes from Collision.
func IsCollision(err error) bool { return errors.As(err, new(collision)) }

// CannotCompare is the warning of a target that lacks the permission to find collisions.
func CannotCompare(permission string) string {
	return "without " + permission + ", every record with a known message ID counts as a duplicate, even if its values differ"
}
