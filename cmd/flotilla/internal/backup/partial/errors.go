package partial

import "errors"

var (
	// ErrNotFound means that the backup lacks the part, or the cluster the tenant for it.
	ErrNotFound = errors.New("nothing was changed")
	// ErrConflict means that the state of the cluster forbids the restore.
	ErrConflict = errors.New("nothing was changed")
)
