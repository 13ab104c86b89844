package stream

import "errors"

// errNotOpen means that a stream exists, but its home has not created this partition yet.
var errNotOpen = errors.New("a partition of the stream is still being created")
