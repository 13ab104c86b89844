package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/flotilla-mqtt/flotilla/cluster/durable"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
)

// Recoveries is recoveries.json of a data directory. It is there only where there was a recovery.
type Recoveries struct {
	// Without says which recovery has put a node out that this one was left by.
	Without map[string]string `json:"without,omitempty"`
	// Outlived are recoveries that this node's cluster is not bound by.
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
