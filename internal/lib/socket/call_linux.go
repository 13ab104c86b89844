//go:build !race && (amd64 || arm64)

package socket

import (
	"syscall"
	"unsafe"
)

// socketCall makes one recvfrom or sendto call that does not block, without telling the scheduler.
func socketCall(trap, fd uintptr, p []byte, flags uintptr) (uintptr, syscall.Errno) {
	n, _, errno := syscall.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)),
		flags|syscall.MSG_DONTWAIT, 0, 0)
	return n, errno
}
