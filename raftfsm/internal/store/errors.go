package store

import (
	"errors"
	"fmt"
	"io/fs"
)

var (
	// ErrClosed says that the group or the host is closed.
	ErrClosed = errors.New("group is closed")

	// ErrIdentity says that the data directory must not run: a part of it is missing, is older than
	// another part, belongs to another node or has a newer format. Starting it could break promises
	// that this identity has made.
	ErrIdentity = errors.New("data directory is unsafe to use")

	// ErrCorrupt says that stored bytes do not match their checksum or their format.
	ErrCorrupt = errors.New("stored data is corrupt")

	// ErrFailStop wraps every cause given to HostConfig.Fatal: the process must end before it
	// acknowledges anything more.
	ErrFailStop = errors.New("storage has failed")

	// ErrStalled says that a store call has not returned within the limit of the watchdog. The data is intact.
	ErrStalled = errors.New("the disk is stalled")

	// errSuperseded refuses a snapshot that is older than the one that is there.
	errSuperseded = errors.New("a newer snapshot has been installed")
)

// OpenError wraps the failure to open a file in the sentinel kind, unless access to the file was denied, which says
// nothing about its contents or about other processes. A database that cannot be opened is still a storage failure.
func OpenError(kind, err error) error {
	var path *fs.PathError
	if errors.As(err, &path) && errors.Is(path, fs.ErrPermission) {
		if !errors.Is(kind, ErrCorrupt) {
			return err
		}
		kind = ErrFailStop
	}
	return fmt.Errorf("%w: %w", kind, err)
}
