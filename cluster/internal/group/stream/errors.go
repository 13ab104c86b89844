package stream

import "errors"

// errNotOpen means that a stream exists, but its home has not created this partition yet.
var errNotOpen = errors.New("a partition of the stream is still being created")

// errRestoring means that a restore is filling the successor of a reader's stream.
var errRestoring = errors.New("the stream is being restored")

// errNotDeleted means that a shard still has a partition of a deleted stream, or of a removed tenant.
var errNotDeleted = errors.New("an earlier stream with this name is still being deleted")
