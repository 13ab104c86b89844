package backupstore

import "errors"

var (
	// ErrNoIdentity means that a file is encrypted and no private key was given.
	ErrNoIdentity = errors.New("the backup is encrypted")
	// ErrWrongIdentity means that none of the private keys belongs to a recipient of the file.
	ErrWrongIdentity = errors.New("the backup was encrypted to a different key")
)
