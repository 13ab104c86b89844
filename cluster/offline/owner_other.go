//go:build !unix

package offline

// keepOwner has nothing to do where new files inherit the permissions of their directory.
func keepOwner(string) (restore func() error, err error) { return func() error { return nil }, nil }
