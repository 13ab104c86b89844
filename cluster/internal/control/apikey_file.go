package control

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// keysName is the file in the data directory with the API keys that this node has applied. It holds names,
// roles and hashes, but no secret.
//
// A node that starts without a majority applies little or none of the control log, because no leader tells it
// what is committed. The file lets operators into such a node, and keeps callers without a key out. The file
// may be out of date. A revoked key then works on this node until the node reaches the cluster or the key
// expires.
const keysName = "apikeys.json"

// keysFormat is the version of the file.
const keysFormat = 1

// errKeysFile means that the file of API keys is damaged or has an unknown format. Such a file shows only
// that keys exist.
var errKeysFile = errors.New("cannot use the API key file")

// keptKeys are the API keys as of an index of the control group.
type keptKeys struct {
	index uint64
	keys  map[string]*command.APIKey
}

// keysFile is the content of the file. Keys are encoded as in the control group.
type keysFile struct {
	Format int      `json:"format"`
	Index  uint64   `json:"index"`
	Keys   [][]byte `json:"keys"`
	// SHA256 is the checksum of the file without this field.
	SHA256 []byte `json:"sha256,omitempty"`
}

func (f keysFile) sum() []byte {
	f.SHA256 = nil
	raw, _ := json.Marshal(f) // numbers and bytes: there is nothing that cannot be encoded
	sum := sha256.Sum256(raw)
	return sum[:]
}

// saveKeys replaces the file durably.
func saveKeys(dir string, k keptKeys) error {
	f := keysFile{Format: keysFormat, Index: k.index}
	for _, id := range slices.Sorted(maps.Keys(k.keys)) {
		f.Keys = append(f.Keys, k.keys[id].Append(nil))
	}
	f.SHA256 = f.sum()
	raw, err := json.Marshal(f)
	if err != nil {
		return fmt.Errorf("encode API keys: %w", err)
	}
	if err := durable.Replace(filepath.Join(dir, keysName), append(raw, '\n')); err != nil {
		return fmt.Errorf("write API keys: %w", err)
	}
	return nil
}

// readKeys reads the file. It returns fs.ErrNotExist if there are no keys, and errKeysFile for a bad file.
func readKeys(dir string) (*keptKeys, error) {
	raw, err := os.ReadFile(filepath.Join(dir, keysName))
	if err != nil {
		return nil, err
	}
	var f keysFile
	switch err := json.Unmarshal(raw, &f); {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errKeysFile, err)
	case f.Format != keysFormat:
		return nil, fmt.Errorf("%w: it has format %d, but this version supports %d", errKeysFile, f.Format, keysFormat)
	case !bytes.Equal(f.SHA256, f.sum()):
		return nil, fmt.Errorf("%w: its checksum does not match", errKeysFile)
	}
	k := &keptKeys{index: f.Index, keys: map[string]*command.APIKey{}}
	for _, rec := range f.Keys {
		key := new(command.APIKey)
		if err := key.Decode(rec); err != nil {
			return nil, fmt.Errorf("%w: %w", errKeysFile, err)
		}
		k.keys[key.ID] = key
	}
	return k, nil
}

// keyWatch keeps the file in line with the control group.
type keyWatch struct {
	// kept is what the file said when this process started, nil if nothing. It is not changed.
	kept   *keptKeys
	inUse  atomic.Bool // the file is there
	asking atomic.Bool // a goroutine finds out whether sure can be set
	// sure is set once this process has caught up with the control group. From then on its own state says
	// which keys exist. Before that, an earlier process may have known more.
	sure atomic.Bool
	// confirmed is the start of the last key lease; see ConfirmAPIKeys.
	confirmed atomic.Pointer[time.Time]
	// Only the goroutine that calls NoteKeys uses these fields.
	saved  map[string]*command.APIKey // what the file says
	failed bool                       // the last update of the file failed
}

// loadKeys reads the file at the start.
func (c *Control) loadKeys() {
	if err := c.keys.load(c.Cfg.DataDir); err != nil {
		c.Log.Warn("this node cannot check API keys until it reaches a majority of the control group", zap.Error(err))
	}
}

func (w *keyWatch) load(dir string) error {
	kept, err := readKeys(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	w.inUse.Store(true) // an unreadable file may hold keys
	if err != nil {
		return err
	}
	w.kept, w.saved = kept, kept.keys
	return nil
}

// fileKnowsMore reports whether the file that was read at the start may be newer than v.
func (w *keyWatch) fileKnowsMore(v *state.ControlView) bool {
	return w.kept != nil && v.Index < w.kept.index && !w.sure.Load()
}

// known are the API keys by id.
func (w *keyWatch) known(v *state.ControlView) map[string]*command.APIKey {
	if w.fileKnowsMore(v) {
		return w.kept.keys
	}
	return v.APIKeys
}

// knownKeys are the API keys by id.
func (c *Control) knownKeys() map[string]*command.APIKey { return c.keys.known(c.groups.View()) }

// NoteKeys brings the file of API keys in line with v. One goroutine calls it after every change of the
// control group, and every second.
func (c *Control) NoteKeys(v *state.ControlView) {
	w := &c.keys
	if !w.sure.Load() && w.asking.CompareAndSwap(false, true) {
		c.Go(func() {
			defer w.asking.Store(false)
			if c.groups.Barrier(c.Ctx) == nil {
				w.sure.Store(true)
			}
		})
	}
	err := w.note(c.Cfg.DataDir, v)
	if err != nil && !w.failed {
		c.Log.Warn("could not save the API keys: after a restart without a quorum, this node would not know the current keys", zap.Error(err))
	}
	w.failed = err != nil
}

// note brings the file in line with what was applied.
func (w *keyWatch) note(dir string, v *state.ControlView) error {
	switch {
	case w.fileKnowsMore(v):
	case len(v.APIKeys) > 0 && !sameKeys(v.APIKeys, w.saved):
		w.inUse.Store(true)
		if err := saveKeys(dir, keptKeys{v.Index, v.APIKeys}); err != nil {
			return err
		}
		w.saved = v.APIKeys
	case len(v.APIKeys) == 0 && w.inUse.Load() && w.sure.Load():
		if err := os.Remove(filepath.Join(dir, keysName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		w.saved = nil
		w.inUse.Store(false)
	}
	return nil
}

func sameKeys(a, b map[string]*command.APIKey) bool {
	if len(a) != len(b) {
		return false
	}
	for id, k := range a {
		if o := b[id]; o == nil || o != k && !o.Same(k) {
			return false
		}
	}
	return true
}
