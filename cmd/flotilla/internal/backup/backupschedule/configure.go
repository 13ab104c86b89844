package backupschedule

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

const (
	// reserveFactor times limits.disk_free_min stays free on the data disk. Below four times that limit, the
	// broker starts to drop the oldest messages of session queues.
	reserveFactor = 5
	minReserve    = 256 << 20
)

// Check reads the files that the backup section names. It does not contact the target. A missing directory is
// only a warning, so that a failed mount does not keep the broker from starting.
func Check(r *config.Result) error {
	target := r.Config.Backup.Target
	if target == "" {
		return nil
	}
	_, release, err := configure(&r.Config).Open()
	if err != nil {
		return fmt.Errorf("%w: %w", config.ErrInvalid, err)
	}
	release()
	if backupstore.IsS3(target) {
		return nil
	}
	if info, err := os.Stat(target); err != nil || !info.IsDir() {
		r.Warnings = append(r.Warnings, fmt.Sprintf("backup.target: %s is not a directory: backups will fail until it exists", target))
	}
	return nil
}

// configure returns the schedule of a configuration that has a backup target.
func configure(c *config.Config) schedule {
	out := configureTarget(c)
	keys := backupstore.EncryptionOptions(c.Backup.Encryption)
	if keys == (backupstore.EncryptionOptions{}) {
		return out
	}
	out.NameSuffix = backupstore.EncryptedSuffix
	openTarget := out.Open
	out.Open = func() (backupstore.Store, func(), error) {
		to, err := keys.Read()
		if err != nil {
			return nil, nil, fmt.Errorf("backup.encryption.%w", err)
		}
		store, release, err := openTarget()
		return backupstore.Encrypted{Store: store, To: to}, release, err
	}
	return out
}

func configureTarget(c *config.Config) schedule {
	b := c.Backup
	out := schedule{
		Target: b.Target, Keep: b.Keep,
		Interval: time.Duration(b.Interval), Offset: time.Duration(b.Offset), Timeout: time.Duration(b.Timeout),
	}
	if backupstore.IsS3(b.Target) {
		out.Target = strings.TrimRight(b.Target, "/")
		out.Open = func() (backupstore.Store, func(), error) { return openS3(&b) }
		return out
	}
	out.Target = filepath.Clean(b.Target)
	out.Open = func() (backupstore.Store, func(), error) {
		dir, err1 := filepath.Abs(b.Target)
		data, err2 := filepath.Abs(c.DataDir)
		if err := errors.Join(err1, err2); err != nil {
			return nil, nil, fmt.Errorf("backup.target: %w", err)
		}
		if rel, err := filepath.Rel(data, dir); err == nil && filepath.IsLocal(rel) {
			return nil, nil, errors.New("backup.target is inside data_dir, where backups would be deleted with the node's data")
		}
		reserve := max(reserveFactor*int64(c.Limits.DiskFreeMin), minReserve)
		return &backupstore.Dir{Path: dir, DataDir: data, Reserve: reserve}, func() {}, nil
	}
	return out
}

func openS3(b *config.Backup) (backupstore.Store, func(), error) {
	store, err := backupstore.OpenS3(b.Target, backupstore.S3Options(b.S3))
	if _, ok := errors.AsType[*backupstore.OptionError](err); ok {
		return nil, nil, fmt.Errorf("backup.s3.%w", err)
	} else if err != nil {
		return nil, nil, fmt.Errorf("backup.target: %w", err)
	}
	return store, store.Close, nil
}
