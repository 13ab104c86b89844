package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// BackupReport is a node's view of the scheduled backups. It travels in the node's status, which is how the
// nodes agree on who takes the next backup.
type BackupReport struct {
	Target string `json:"target"`
	// Last is when the newest backup that the node knows of began, and LastBytes is its size.
	Last      time.Time `json:"last,omitzero"`
	LastBytes int64     `json:"last_bytes,omitempty"`
	// Candidate means that a backup is due and the node is able to take it.
	Candidate bool `json:"candidate,omitempty"`
	// Busy means that the node is listing the target or taking a backup.
	Busy bool `json:"busy,omitempty"`
	// Encrypts means that the node has backup.encryption.
	Encrypts bool `json:"encrypts,omitempty"`
	// Warnings become hints in the cluster's status.
	Warnings []string `json:"warnings,omitempty"`
}

// SetBackupReporter adds the result of report to this node's status. report must not block.
func (mo *Monitor) SetBackupReporter(report func() BackupReport) { mo.backupReporter.Store(&report) }

// BackupReports returns the reports of the other nodes that take scheduled backups. complete is false if a
// node that holds a lease did not answer.
func (mo *Monitor) BackupReports(ctx context.Context) (reports map[string]BackupReport, complete bool) {
	v := mo.groups.View()
	answers := mo.askStatus(ctx, v)
	reports, complete = map[string]BackupReport{}, true
	for id, node := range v.Nodes {
		switch answer := answers[id]; {
		case answer == nil:
			complete = complete && !node.Up
		case id != mo.NodeID && answer.Backup != nil:
			reports[id] = *answer.Backup
		}
	}
	return reports, complete
}

func (mo *Monitor) backupReport() *BackupReport {
	if report := mo.backupReporter.Load(); report != nil {
		return new((*report)())
	}
	return nil
}

// backupHints returns the distinct warnings of all nodes. They are hints and do not make the cluster
// unhealthy, because a rolling restart that waits for health must not depend on the backup target.
func backupHints(answers map[string]*LocalStatus) (hints []string) {
	encrypted := map[string]bool{}
	for _, answer := range answers {
		if answer.Backup != nil && answer.Backup.Encrypts {
			encrypted[answer.Backup.Target] = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if answers[id].Backup == nil {
			continue
		}
		if r := answers[id].Backup; encrypted[r.Target] && !r.Encrypts {
			hints = append(hints, fmt.Sprintf("node %s does not encrypt its backups to %s, although other nodes do: "+
				"give it the same version and backup.encryption", id, r.Target))
		}
		for _, warning := range answers[id].Backup.Warnings {
			if !slices.Contains(hints, warning) {
				hints = append(hints, warning)
			}
		}
	}
	return hints
}
