package journal

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"time"
)

const (
	stateName = "state"
	stateTemp = "state.new"
	// maxStateFile bounds what is read of the state file.
	maxStateFile = 1 << 20
	// The writer saves its state every saveEvery, and after saveChangesEvery if the gaps have changed.
	saveEvery        = 30 * time.Second
	saveChangesEvery = time.Second
)

// state is what the journal stores besides its segments: JSON, followed by its checksum. Later versions may
// add fields.
type state struct {
	Version int    `json:"version"`
	Started int64  `json:"started"` // the wall clock when the process started
	Saved   int64  `json:"saved"`   // the wall clock when it wrote this
	Uptime  int64  `json:"uptime"`
	Boot    string `json:"boot,omitempty"`
	Closed  bool   `json:"closed,omitempty"`
	Gaps    []Gap  `json:"gaps,omitempty"`
}

func isStateFile(name string) bool { return name == stateName || name == stateTemp }

func (w *writer) save(closed bool) {
	w.savedAt = time.Now()
	s := state{
		Version: formatVersion, Started: w.started, Saved: w.now(), Uptime: w.uptime.Load(),
		Boot: w.boot, Closed: closed, Gaps: w.knownGaps(),
	}
	if err := s.write(w.cfg.Dir); err != nil {
		w.warn("cannot write the journal's state file", err)
		return
	}
	w.dirty = false
}

func (s *state) write(dir string) error {
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := makeDir(dir); err != nil {
		return err
	}
	temp := filepath.Join(dir, stateTemp)
	if err := os.WriteFile(temp, binary.LittleEndian.AppendUint32(b, checksum(b)), 0o600); err != nil {
		return err
	}
	return os.Rename(temp, filepath.Join(dir, stateName))
}

func readState(dir string) (*state, error) {
	b, err := readAtMost(filepath.Join(dir, stateName), maxStateFile)
	if err != nil {
		return nil, err
	}
	end := len(b) - 4
	if end < 0 || checksum(b[:end]) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, errDamaged
	}
	s := new(state)
	if err := json.Unmarshal(b[:end], s); err != nil {
		return nil, err
	}
	return s, nil
}

func readAtMost(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, limit))
}
