package backupstore

import "errors"

var (
	// ErrNoIdentity means that a file is encrypted and no private key was given.
	ErrNoIdentity = errors.New("the backup is encrypted")
	// ErrWrongIdentity means that none of the private keys belongs to a recipient of the file.
	ErrWrongIdentity = errors.New("the backup was encrypted to a different key")
	// ErrDownload means that a file could not be fetched completely, which says nothing about its content.
	ErrDownload = errors.New("the download failed")

	errNotS3    = errors.New("the response is not from an S3 service: check the endpoint and any proxy")
	errStalled  = errors.New("the service has stopped sending")
	errReplaced = errors.New("the file was replaced meanwhile")
)
