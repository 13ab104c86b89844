package server

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func TestDefaultDiskLimitFollowsTheVolume(t *testing.T) {
	for _, c := range []struct {
		total uint64
		sets  []string
		want  config.Size
	}{
		{2 << 30, nil, 128 << 20},
		{1 << 40, nil, 1 << 30},
		{0, nil, 1 << 30},
		{2 << 30, []string{"limits.disk_free_min=1GiB"}, 1 << 30},
	} {
		loaded, err := config.Load(config.Input{Sets: c.sets})
		if err != nil {
			t.Fatal(err)
		}
		if fitDiskLimit(&loaded, vfs.DiskUsage{TotalBytes: c.total}); loaded.Config.Limits.DiskFreeMin != c.want {
			t.Errorf("%+v: got %v", c, loaded.Config.Limits.DiskFreeMin)
		}
	}
	if volumeOf(filepath.Join(t.TempDir(), "not", "yet")).TotalBytes == 0 {
		t.Error("the volume of a new data directory has no size")
	}
}

func TestStartWaitsForDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sup := newSupervisor(zap.NewNop(), func(string) string { return "" })
		for free, want := range map[uint64]time.Duration{startSpace: 0, trySpace: tryAfter, 0: time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			began := time.Now()
			ok := awaitSpace(ctx, sup, func() vfs.DiskUsage { return vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: free} })
			cancel()
			if took := time.Since(began); took != want || ok != (free > 0) {
				t.Errorf("with %d bytes free: %v after %v, want a wait of %v", free, ok, took, want)
			}
		}
	})
}

func TestIsDiskFull(t *testing.T) {
	if !IsDiskFull(fmt.Errorf("file resize error: %s", syscall.ENOSPC.Error())) || IsDiskFull(syscall.EIO) {
		t.Error("a full disk is not distinguished from a damaged one")
	}
}
