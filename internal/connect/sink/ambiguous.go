package sink

import "errors"

type ambiguous struct{ error }

func (a ambiguous) Unwrap() error { return a.error }

// Ambiguous is a refusal that the message is as likely to have caused as the connector's credentials. The flow
// tries later messages without waiting for a repair.
func Ambiguous(err error) error { return ambiguous{Refuse(err)} }

// IsAmbiguous reports whether an error comes from Ambiguous.
func IsAmbiguous(err error) bool { return errors.As(err, new(ambiguous)) }
