// Package backupstore reads, writes, lists and deletes backup files in a directory or in an S3 bucket. A file
// becomes visible under its name only when it is complete. The package also encrypts and decrypts files with age.
//
// The package does not know the format of a backup, or which backups to keep. It starts no goroutines and has
// no locks, except for those of net/http.
package backupstore
