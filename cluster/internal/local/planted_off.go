//go:build !planted

package local

// Planted reports whether this process has a planted bug. This build never has one.
func Planted(string) bool { return false }
