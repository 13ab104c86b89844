package journal

import "errors"

// ErrClosed is returned by a query after the journal was closed.
var ErrClosed = errors.New("the journal is closed")

var (
	errDamaged = errors.New("invalid length or checksum")
	errNewer   = errors.New("a newer version wrote the file")
	errNoSpace = errors.New("no disk space for the journal")
)
