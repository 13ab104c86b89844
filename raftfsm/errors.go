package raftfsm

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

var (
	// ErrNotLeader says that this replica does not lead the group, or does not yet: a leader admits
	// proposals once it has applied everything that its predecessors committed. The entry was
	// certainly not appended; propose it again at the leader.
	ErrNotLeader = errors.New("replica is not the leader of the group")

	// ErrUnknownOutcome says that leadership or the replica ended while the entry was on its way.
	// It may or may not commit. Resend it under the same lane sequence.
	ErrUnknownOutcome = errors.New("outcome of the proposal is unknown")

	// ErrBusy says that the group's bound on bytes or entries in flight is reached. The entry was
	// certainly not appended.
	ErrBusy = errors.New("too many proposals in flight")

	// ErrTooLarge says that an entry exceeds GroupConfig.MaxEntryBytes. It was not appended.
	ErrTooLarge = errors.New("entry exceeds the maximum entry size")

	// ErrEmpty says that a proposal had no bytes: empty entries are the group's own barriers.
	ErrEmpty = errors.New("entry is empty")

	// ErrNotMember says that the named node is no member of the group.
	ErrNotMember = errors.New("node is not a member of the group")

	// ErrLastVoter says that a change would leave the group without a voter.
	ErrLastVoter = errors.New("change would leave the group without a voter")

	// ErrTransferFailed says that leadership stayed here after a transfer was tried.
	ErrTransferFailed = errors.New("leadership transfer failed")

	// ErrLocked says that another process uses the data directory.
	ErrLocked = errors.New("data directory is in use by another process")

	// ErrNoData says that a directory is not the data directory of a node.
	ErrNoData = errors.New("not a node's data directory")

	// ErrDivergent is the cause of a fail-stop whose cure is a restart: the replica's log conflicts
	// with an installed snapshot and is dropped at the next start.
	ErrDivergent = errors.New("log conflicts with the installed snapshot")
)

// errTermOver refuses a message of a deposed leader.
var errTermOver = errors.New("the sender's term is over")

// errPaused is the reply to entries and snapshots after Group.PauseReplication.
var errPaused = errors.New("the replica accepts no entries while its disk is full")

// The disk's own errors.
var (
	// ErrClosed says that the group or the host is closed.
	ErrClosed = store.ErrClosed
	// ErrIdentity says that the data directory must not run.
	ErrIdentity = store.ErrIdentity
	// ErrCorrupt says that stored bytes do not match their checksum or their format.
	ErrCorrupt = store.ErrCorrupt
	// ErrFailStop wraps every cause given to HostConfig.Fatal.
	ErrFailStop = store.ErrFailStop
)
