//go:build race && (amd64 || arm64)

package socket

import (
	"errors"
	"syscall"
)

// socketCall uses syscall.Read and syscall.Write in race builds. They tell the race detector which bytes the
// kernel touches, and that a write happens before the read that receives it. A raw call hides both, so the
// detector would miss races on buffers and report others that do not exist.
func socketCall(trap, fd uintptr, p []byte, _ uintptr) (uintptr, syscall.Errno) {
	call := syscall.Write
	if trap == syscall.SYS_RECVFROM {
		call = syscall.Read
	}
	n, err := call(int(fd), p)
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return 0, errno
	}
	return uintptr(n), 0
}
