package local

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

var (
	// ErrBackupBusy means that a backup cannot be taken now, but perhaps later:
	// another one is being taken, or the cluster is not quiet enough.
	ErrBackupBusy = errors.New("a backup cannot be taken now")
	// ErrConfig means that the configuration cannot be used (exit code 2).
	ErrConfig = errors.New("configuration")
	// ErrIdentity means that this data directory must not run under this configuration (exit code
	// 9). It has another node id, another cluster or a newer format, or its node was removed.
	ErrIdentity = errors.New("identity")
	// ErrNoLeader means that a group has no leader that this node can reach.
	ErrNoLeader = view.ErrNoLeader
	// ErrUnreachable means that another node does not answer, and its answer is needed.
	ErrUnreachable = view.ErrNodeUnreachable
	// ErrTooMany means that this node has reached a limit.
	ErrTooMany = view.ErrLimitExceeded
	// ErrStopped means that the node is stopping.
	ErrStopped error = notNow("node is stopping")
	// ErrLeaseLost means that this node may not route or acknowledge now.
	ErrLeaseLost error = notNow("lease lost")
	// ErrLaneReset means that the outcome of a command is unknown, because the
	// node took a new incarnation while the command was under way.
	ErrLaneReset error = notNow("lane was reset, the outcome is unknown")
)

// notNow is an error that will pass when the node has caught up.
type notNow string

// Error implements error.
func (e notNow) Error() string { return string(e) }

// Is makes the error match view.ErrNotCaughtUp, by which the admin API recognises it.
func (notNow) Is(target error) bool { return target == view.ErrNotCaughtUp }
