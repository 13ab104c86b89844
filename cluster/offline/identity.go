package offline

import "github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"

// CADir is the directory, within a data directory, that holds the certificates of flotilla init and flotilla join.
const CADir = form.CADir

// IdentityPath returns the path of node.json in a data directory.
func IdentityPath(dir string) string { return form.IdentityPath(dir) }

// LoadIdentity reads node.json. A directory without data has an identity that has never started.
func LoadIdentity(dir string) (*form.Identity, error) { return form.Load(dir, "") }
