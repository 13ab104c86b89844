//go:build !planted

package publish

func planted(string) bool { return false }
