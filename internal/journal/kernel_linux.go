package journal

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// startWriteback asks the kernel to start writing the dirty pages of a file, and does not wait for them.
func startWriteback(w io.Writer) {
	if f, ok := w.(*os.File); ok {
		_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // only a hint
	}
}

// bootID identifies the running kernel, whose page cache survives the crash of a process.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, every crash counts as a power loss
	return string(id)
}
