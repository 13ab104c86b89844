package form

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// defaultPool is the pool of an ephemeral gateway that has neither a certificate nor a configured name.
	defaultPool = "gateway"
	// ephemeralMarker is the file that permits the deletion of a directory. It contains the directory's name.
	ephemeralMarker = "ephemeral"
)

// Ephemeral is the request of an ephemeral gateway in a hello. It replaces Hello.Joining.
type Ephemeral struct {
	// FeatureLevel is the highest level that the gateway's program supports.
	FeatureLevel uint32 `json:"feature_level,omitempty"`
	// Check asks whether the gateway is still a member, instead of asking to join.
	Check bool `json:"check,omitempty"`
}

// PrepareEphemeral gives an ephemeral gateway a new ID, and an empty directory below the configured one. It
// changes c accordingly, and returns the proof of the pool certificate for that ID.
func PrepareEphemeral(c *local.Config) (transport.Proof, error) {
	var p transport.Proof
	if files := c.ClusterTLSFiles; files != nil {
		var err error
		switch p, err = files.Read(); {
		case err != nil:
			return p, fmt.Errorf("%w: cluster.tls: %w", local.ErrConfig, err)
		case p.Pool() == "":
			return p, fmt.Errorf("%w: %s is the certificate of node %s, but an ephemeral gateway needs a pool certificate: issue one with flotilla cluster ca issue --pool NAME",
				local.ErrConfig, files.Cert, p.NodeID)
		case c.NodeID != "" && c.NodeID != p.Pool():
			return p, fmt.Errorf("%w: node-id is %s, but %s is the certificate of pool %s: omit --node-id", local.ErrConfig, c.NodeID, files.Cert, p.Pool())
		}
	}
	if _, err := os.Lstat(IdentityPath(c.DataDir)); !errors.Is(err, fs.ErrNotExist) {
		return p, fmt.Errorf("%w: %s is the data directory of another node: give the ephemeral gateway its own --data-dir", local.ErrConfig, c.DataDir)
	}
	removeAbandoned(c.DataDir, c.Logger)
	id := cmp.Or(p.Pool(), c.NodeID, defaultPool) + command.PoolSeparator + RandomHex(command.SuffixDigits/2)
	dir := filepath.Join(c.DataDir, id)
	if err := os.Mkdir(dir, 0o750); err != nil {
		return p, fmt.Errorf("%w: data directory: %w", local.ErrConfig, err)
	}
	c.NodeID, c.DataDir = id, dir
	if c.ClusterTLSFiles != nil {
		p.NodeID = id
	}
	return p, nil
}

// MarkEphemeral permits later processes to delete the directory of an ephemeral gateway. The caller must hold
// the directory's lock already, which is what protects it from then on.
func MarkEphemeral(dir string) error {
	return durable.Replace(filepath.Join(dir, ephemeralMarker), []byte(filepath.Base(dir)))
}

// removeAbandoned deletes the directories of ephemeral gateways that were killed. It deletes only a real
// directory that is named like such a gateway, has that gateway's marker, and is not locked.
func removeAbandoned(parent string, lg *zap.Logger) {
	entries, _ := os.ReadDir(parent) // creating the new directory reports the error
	for _, e := range entries {
		if !e.IsDir() || !command.Ephemeral(e.Name()) {
			continue
		}
		dir := filepath.Join(parent, e.Name())
		if marker, err := os.ReadFile(filepath.Join(dir, ephemeralMarker)); err != nil || string(marker) != e.Name() {
			continue
		}
		if err := raftfsm.RemoveUnlocked(dir); err != nil && !errors.Is(err, raftfsm.ErrLocked) {
			lg.Warn("cannot delete the directory of an earlier ephemeral gateway", zap.String("dir", dir), zap.Error(err))
		}
	}
}
