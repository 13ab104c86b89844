package reconnect

import (
	"errors"
)

// ErrConfig means that the options are invalid.
var ErrConfig = errors.New("invalid benchmark options")

var errRejected = errors.New("rejected by the broker")
