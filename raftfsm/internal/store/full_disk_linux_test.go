package store

import (
	"errors"
	"syscall"
	"testing"
)

func TestBoltFileCreatedOnAFullDiskOpensLater(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "nr_blocks=2"); err != nil {
		t.Skipf("the test needs the permission to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	if _, err := OpenBolt(dir, 1); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("on a full disk: %v", err)
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=4m"); err != nil {
		t.Fatal(err)
	}
	s, err := OpenBolt(dir, 1)
	if err != nil {
		t.Fatalf("with space: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
