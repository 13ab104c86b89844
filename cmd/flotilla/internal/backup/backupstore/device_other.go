//go:build !unix

package backupstore

import "path/filepath"

// sameDevice reports whether two absolute paths are on the same volume.
func sameDevice(a, b string) bool { return filepath.VolumeName(a) == filepath.VolumeName(b) }
