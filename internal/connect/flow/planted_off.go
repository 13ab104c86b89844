//go:build !planted

package flow

// planted reports whether this process has a planted bug. This build never has one.
func planted(string) bool { return false }
