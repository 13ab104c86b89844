//go:build unix && !linux

package fileowner

// createAs does nothing, because only Linux separates the owner of new files from the process's permissions.
func createAs(_, _ int) error { return nil }
