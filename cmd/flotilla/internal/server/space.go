package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

const (
	// volumeShare is the part of a small volume that the default of limits.disk_free_min keeps free.
	volumeShare = 16
	// startSpace is the free space with which the databases can be expected to open.
	startSpace = 32 << 20
	// After tryAfter, a node starts with as little as trySpace, because opening deletes temporary files.
	trySpace = 1 << 20
	tryAfter = 30 * time.Second
)

// IsDiskFull reports whether a write has failed for lack of space. It compares text, because bbolt and Pebble do
// not always wrap the errors of the system.
func IsDiskFull(err error) bool {
	text := err.Error()
	return strings.Contains(text, syscall.ENOSPC.Error()) || strings.Contains(text, syscall.EDQUOT.Error())
}

// volumeOf measures the file system of a directory that may not exist yet. It returns zeros if it cannot.
func volumeOf(dir string) vfs.DiskUsage {
	usage, err := vfs.Default.GetDiskUsage(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return volumeOf(parent)
	}
	return usage
}

// fitDiskLimit lowers the default of limits.disk_free_min on a small volume. It never raises it.
func fitDiskLimit(loaded *config.Result, volume vfs.DiskUsage) {
	if limits := &loaded.Config.Limits; volume.TotalBytes > 0 && loaded.Source("limits.disk_free_min") == "default" {
		limits.DiskFreeMin = min(limits.DiskFreeMin, config.Size(volume.TotalBytes/volumeShare))
	}
}

// CheckSpace returns an error if a new node with the default limits would find its disk full, and never become ready.
func CheckSpace(dataDir string) error {
	volume := volumeOf(dataDir)
	if need := min(uint64(config.Default().Limits.DiskFreeMin), volume.TotalBytes/volumeShare); volume.AvailBytes < need {
		return fmt.Errorf("the disk of %s is full: %d KiB are free, and a node needs more than %d KiB", dataDir, volume.AvailBytes>>10, need>>10)
	}
	return nil
}

// awaitSpace waits until the volume has enough space to start a node. It returns false if ctx is cancelled first.
func awaitSpace(ctx context.Context, sup *supervisor, measure func() vfs.DiskUsage) bool {
	for began, logged := time.Now(), false; ; logged = true {
		volume := measure()
		need := min(startSpace, volume.TotalBytes/volumeShare)
		if volume.AvailBytes >= need || volume.AvailBytes >= trySpace && time.Since(began) >= tryAfter {
			return true
		}
		if !logged {
			sup.lg.Warn("the disk is full: the node starts as soon as it has space", zap.String("event", "alarm.raised"),
				zap.String("alarm", "disk_low"), zap.Uint64("free_bytes", volume.AvailBytes), zap.Uint64("needed_bytes", need))
			sup.say("STATUS=waiting for disk space")
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(awaitEvery):
		}
	}
}

// prepareVolume adapts the configuration to the volume of the data directory, once that has space.
func prepareVolume(ctx context.Context, loaded *config.Result, sup *supervisor) bool {
	measure := func() vfs.DiskUsage {
		volume := volumeOf(loaded.Config.DataDir)
		// The node deletes its journal if it needs the space to start.
		files, _ := os.ReadDir(filepath.Join(loaded.Config.DataDir, "journal"))
		for _, f := range files {
			if info, err := f.Info(); err == nil {
				volume.AvailBytes += uint64(info.Size())
			}
		}
		return volume
	}
	ok := awaitSpace(ctx, sup, measure)
	fitDiskLimit(loaded, measure())
	return ok
}
