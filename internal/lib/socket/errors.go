package socket

// ErrQuiet ends a Read of a connection that [Poller.Adopt] has taken, when its peer has been silent for a
// while. The reader should call [Park] and end. It is a timeout, so TLS and WebSocket lose nothing by it.
var ErrQuiet error = quiet{}

type quiet struct{}

func (quiet) Error() string   { return "the peer is idle" }
func (quiet) Timeout() bool   { return true }
func (quiet) Temporary() bool { return true }
