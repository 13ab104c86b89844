package backupstore

import (
	"context"
	"io"
	"strings"
	"time"
)

// The names that List returns end in Suffix, which EncryptedSuffix may follow.
const (
	Suffix          = ".backup"
	EncryptedSuffix = ".age"
)

func isBackupName(name string) bool {
	return strings.HasSuffix(strings.TrimSuffix(name, EncryptedSuffix), Suffix)
}

// File is a complete backup in a store.
type File struct {
	Name     string    `json:"name"`
	Bytes    int64     `json:"bytes"`
	Modified time.Time `json:"modified"`
}

// Store is a directory, or a prefix in a bucket.
type Store interface {
	// List returns the files that are named like backups, in no particular order.
	List(ctx context.Context) ([]File, error)
	// Create starts a file. The caller must call Commit or Abort. ctx applies to the whole upload.
	Create(ctx context.Context, name string) (Upload, error)
	// Delete removes a file. A file that does not exist is not an error.
	Delete(ctx context.Context, name string) error
	// DeletePartial removes the incomplete uploads whose names start with prefix and satisfy abandoned.
	DeletePartial(ctx context.Context, prefix string, abandoned func(name string) bool) error
}

// Upload is a file that is being written.
type Upload interface {
	io.Writer
	// Commit makes the file durable and visible. It replaces a file with the same name.
	Commit() error
	// Abort discards what was written. It does nothing after a successful Commit.
	Abort()
}

// IsS3 reports whether a target or a file name is an S3 URL.
func IsS3(target string) bool { return strings.HasPrefix(strings.ToLower(target), s3Scheme) }
