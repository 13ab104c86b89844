package backupschedule

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// stopWait bounds the wait for the scheduler to stop. A write to a dead NFS mount cannot be interrupted.
const stopWait = 5 * time.Second

// Start runs the schedule of a configuration, if it has one, until ctx is done or stop is called. A backup in
// progress is then aborted, and another node takes it.
func Start(ctx context.Context, c *config.Config, node *cluster.Node, reg prometheus.Registerer) (stop func()) {
	if c.Backup.Target == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	s := newScheduler(configure(c), node.ID(), nodeSource{node: node, stopping: ctx.Done()}, node.Log.Named("backup"))
	s.register(reg)
	node.SetBackupReporter(s.report)
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.run(ctx)
	}()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(stopWait):
		}
	}
}

type nodeSource struct {
	node     *cluster.Node
	stopping <-chan struct{}
}

func (n nodeSource) owner() owner {
	v := n.node.Groups.View()
	o := owner{cluster: v.ClusterID}
	if id := cluster.BootstrapIDOf(v); id.Complete() {
		o.bootstrap = string(id)
	}
	return o
}

func (n nodeSource) available() bool {
	select {
	case <-n.stopping:
		return false
	default:
		// The incarnation is 0 while the node has no lease.
		v := n.node.Groups.View()
		return n.node.Incarnation.Load() != 0 && v.Restore == nil && !cluster.Splitting(v)
	}
}

func (n nodeSource) restoredAt() time.Time {
	for _, op := range slices.Backward(n.node.Groups.View().Operations) {
		if op.Kind == "restore" && op.State == command.OperationDone {
			return time.UnixMilli(op.UpdatedAt)
		}
	}
	return time.Time{}
}

func (n nodeSource) peers(ctx context.Context) (map[string]cluster.BackupReport, bool) {
	return n.node.BackupReports(ctx)
}

// backup verifies the stream while it is written, because retention deletes good backups in its favor.
func (n nodeSource) backup(ctx context.Context, create func(empty bool) (io.Writer, error)) (int64, error) {
	r, w := io.Pipe()
	var checked *raftfsm.Backup
	var checkErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		checked, checkErr = raftfsm.CheckBackup(r, nil)
		r.CloseWithError(checkErr)
	}()
	err := n.node.WriteBackup(ctx, func(h *raftfsm.BackupHeader) (io.Writer, error) {
		file, err := create(isEmpty(h, n.node.Groups.View()))
		return io.MultiWriter(file, w), err
	})
	_ = w.Close()
	<-done
	n.node.CommitAudit(ctx, view.LocalAuditEntry(n.node.ID(), view.AuditRead, "scheduled-backup", "", errors.Join(err, checkErr)))
	switch {
	case err != nil:
		return 0, err
	case checkErr != nil:
		return 0, fmt.Errorf("verify the backup: %w", checkErr)
	}
	return checked.Bytes, nil
}

// isEmpty reports whether a restore would bring back nothing but settings.
func isEmpty(h *raftfsm.BackupHeader, v *state.ControlView) bool {
	for _, g := range h.Groups {
		if g.Sessions+g.Retained+g.Shares > 0 || g.Holdings != (state.Holdings{}) {
			return false
		}
	}
	// The users are counted first, because there may be too many to encode.
	return len(v.APIKeys) == 0 && v.Roster.UserCount() == 0 && len(v.Roster.RestoreCommands()) == 0
}
