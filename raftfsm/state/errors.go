package state

import (
	"errors"
	"fmt"
)

var (
	// ErrNotFound is what a Store answers for a key that it does not have.
	ErrNotFound = errors.New("key not found in the state store")
	// ErrStaleEpoch means that the session has another owner by now, or is gone.
	ErrStaleEpoch = errors.New("the session has a newer epoch or has ended")
	// ErrNoQueue means that a shared queue does not exist, or has no dead letters because it is not declared.
	ErrNoQueue = errors.New("no such queue")
	// ErrNoStream means that this replica has no such partition. It may lag behind its creation.
	ErrNoStream = errors.New("no such stream")
	// ErrNotYet means that this replica has not applied that epoch yet.
	ErrNotYet = errors.New("this replica has not applied that epoch yet")
	// ErrCorrupt means that the state store holds what this program cannot have written.
	ErrCorrupt = errors.New("corrupt record in the state store")
	// ErrDiverged means that this replica's digest differs from the leader's at the
	// same index (guard G8). The process must end.
	ErrDiverged = errors.New("this replica has diverged from the leader")
	// ErrUnknownKind means that the log holds a command that this program does
	// not know and may not ignore. The process must end.
	ErrUnknownKind = errors.New("unknown command that cannot be ignored")
	// ErrNotLoaded means that Apply or WriteBack was called before Load.
	ErrNotLoaded = errors.New("state machine not loaded")
	// ErrReloaded means that a read met a reload of the machine and should be retried.
	ErrReloaded = errors.New("the state machine was reloaded during the read")
	// ErrNotServing means that a split keeps this replica from answering. The read should be routed again.
	ErrNotServing = errors.New("the shard does not serve this read")
	// ErrFrozen is ErrNotServing from a frozen parent, or from a child before its cut.
	ErrFrozen = fmt.Errorf("%w: it is paused for a split", ErrNotServing)
	// ErrGeneration is ErrNotServing from a replica that has another generation than the reader expects.
	ErrGeneration = fmt.Errorf("%w: it has another generation", ErrNotServing)
)
