package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
)

// Recoveries is recoveries.json of a data directory. It is there only where there was a recovery.
type Recoveries struct {
	// Without says which recovery has put a node out that this one was left by.
	Without map[string]string `json:"without,omitempty"`
	// Outlived are recoveries that this node's cluster is not bound by. Only earlier versions add to it.
	Outlived []string `json:"outlived,omitempty"`
}

func recoveriesPath(dir string) string { return filepath.Join(dir, "recoveries.json") }

// LoadRecoveries reads the file of a data directory. Without one there is nothing to heed.
func LoadRecoveries(dir string) (r Recoveries, err error) {
	raw, err := os.ReadFile(recoveriesPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, fmt.Errorf("read recoveries: %w", err)
	}
	if err := json.Unmarshal(raw, &r); err != nil {
		return r, fmt.Errorf("%w: %s: %w", local.ErrIdentity, recoveriesPath(dir), err)
	}
	return r, nil
}

// Save replaces the file, durably.
func (r *Recoveries) Save(dir string) error {
	raw, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("encode recoveries: %w", err)
	}
	return durable.Replace(recoveriesPath(dir), append(raw, '\n'))
}

// NoteRecovery writes down in the directory of a survivor which nodes the recovery id has put out.
func NoteRecovery(dir, id string, removed []string) error {
	r, err := LoadRecoveries(dir)
	if err != nil {
		return err
	}
	if r.Without == nil {
		r.Without = map[string]string{}
	}
	for _, node := range removed {
		r.Without[node] = id
	}
	return r.Save(dir)
}

// stoppedPath names the file that keeps a node from starting. Only the operator deletes it.
func stoppedPath(dir string) string { return filepath.Join(dir, "stopped-by-recovery") }

// NoteStopped records that the recovery id has removed the node of a directory.
func NoteStopped(dir, id string) error {
	if err := durable.Replace(stoppedPath(dir), []byte(id+"\n")); err != nil {
		return fmt.Errorf("disable this node's service, because nothing keeps it from starting again: %w", err)
	}
	return nil
}

// CheckNotStopped returns StoppedError if NoteStopped was called for the directory.
func CheckNotStopped(dir string) error {
	_, err := os.Stat(stoppedPath(dir))
	switch {
	case err == nil:
		return StoppedError(dir)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// StoppedError explains why a node that a recovery has removed does not run. It wraps local.ErrIdentity.
func StoppedError(dir string) error {
	return fmt.Errorf("%w: this node was removed from the cluster by flotilla cluster recover, and stays stopped. Nothing was deleted: "+
		"it may hold acknowledged messages, sessions and changes to users that the recovered cluster lacks. "+
		"Read them with flotilla inspect state --data-dir %s. To let clients fetch them, cut the old nodes off from the recovered ones, "+
		"delete %s on each, and start them (docs/recovery.md). To reuse this machine, join with another --data-dir and a new node ID",
		local.ErrIdentity, dir, stoppedPath(dir))
}
