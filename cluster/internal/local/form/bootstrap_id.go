package form

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// BootstrapID distinguishes clusters that were bootstrapped with the same certificates, and therefore share a
// cluster ID. A node may know only a prefix of its cluster's ID, or nothing. DESIGN.md gives the reasons.
type BootstrapID string

const (
	// keyBootstrapID is the ID's key among the cluster's settings. Because of its prefix, every release hides it
	// from users and skips it in a restore.
	keyBootstrapID = "formed.bootstrap_id"
	// bootstrapIDFile has a copy, which a node needs before its replica of the control group has caught up.
	bootstrapIDFile   = "bootstrap-id"
	bootstrapIDDigits = 16

	// The first digit says whether the cluster got its ID in an upgrade or with its first log entry.
	assignedInUpgrade   BootstrapID = "0"
	assignedAtBootstrap BootstrapID = "1"
)

// NewBootstrapID returns the ID for a cluster that is being bootstrapped.
func NewBootstrapID() BootstrapID { return assignedAtBootstrap.Fill() }

// BootstrapIDOf returns the ID in the settings of a bootstrapped cluster, or the prefix of the one that it will get.
func BootstrapIDOf(settings map[string]string) BootstrapID {
	if id := settings[keyBootstrapID]; id != "" {
		return BootstrapID(id)
	}
	return assignedInUpgrade
}

// LoadBootstrapID returns what a data directory knows of its bootstrap ID. An unreadable copy is not an error,
// because the control group has the original.
func LoadBootstrapID(dir string, ident *Identity) BootstrapID {
	raw, _ := os.ReadFile(filepath.Join(dir, bootstrapIDFile))
	if id := BootstrapID(strings.TrimSpace(string(raw))); id.Complete() {
		return id
	}
	if ident.Shards > 0 {
		return BootstrapIDOf(ident.Settings)
	}
	return ""
}

// Save writes the data directory's copy.
func (id BootstrapID) Save(dir string) error {
	return durable.Replace(filepath.Join(dir, bootstrapIDFile), []byte(id+"\n"))
}

// Complete reports whether id is a whole ID, and not a prefix.
func (id BootstrapID) Complete() bool {
	_, err := hex.DecodeString(string(id))
	return err == nil && len(id) == bootstrapIDDigits
}

// Fill completes a prefix with random digits.
func (id BootstrapID) Fill() BootstrapID {
	return (id + BootstrapID(RandomHex(bootstrapIDDigits/2)))[:bootstrapIDDigits]
}

// Conflicts reports whether two nodes certainly belong to different bootstraps.
func (id BootstrapID) Conflicts(other BootstrapID) bool {
	n := min(len(id), len(other))
	return id[:n] != other[:n]
}

// Setting returns the record that stores the ID in the control group.
func (id BootstrapID) Setting() command.Setting {
	return command.Setting{Key: keyBootstrapID, Value: string(id)}
}
