package sink

import "errors"

type outage struct{ error }

func (o outage) Unwrap() error { return o.error }

// Outage says that a part of the target is down, such as a partition or a disk. Other messages may pass
// meanwhile, but that is no evidence against the failing one. A smaller batch may still help.
func Outage(err error) error { return outage{&BusyError{Err: err}} }

// IsOutage reports whether no message can be the cause of an error: it comes from Outage or Unreachable.
func IsOutage(err error) bool { return errors.As(err, new(outage)) || IsUnreachable(err) }
