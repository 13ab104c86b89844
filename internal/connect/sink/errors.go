package sink

import "errors"

// ErrExpired in Record.Rejected says that the message has expired while it waited for the target. It is counted,
// and does not become a dead letter.
var ErrExpired = errors.New("the message has expired")
