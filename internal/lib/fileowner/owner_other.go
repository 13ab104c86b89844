//go:build !unix

package fileowner

// Keep has nothing to do where new files inherit the permissions of their directory.
func Keep(string) (restore func() error, err error) { return func() error { return nil }, nil }

// Adopt is the same as Keep.
func Adopt(identity string) (restore func() error, err error) { return Keep(identity) }

// MayRead checks nothing.
func MayRead(string, ...string) error { return nil }
