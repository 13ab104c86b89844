package fileowner

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// setfsuid32 and setfsgid32 replace the calls for 16-bit IDs on 32-bit Arm and x86.
const setfsuid32, setfsgid32 = 215, 216

// createAs sets the file system user and group of all threads. The process keeps its capabilities, so it still reads
// root's keys and binds low ports.
func createAs(uid, gid int) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var held [2]unix.CapUserData
	if err := unix.Capget(&header, &held[0]); err != nil {
		return fmt.Errorf("read the capabilities: %w", err)
	}
	if held[0].Effective&(1<<unix.CAP_DAC_OVERRIDE) == 0 {
		return errors.New("without CAP_DAC_OVERRIDE, the process cannot open files that it gives away")
	}
	var setUser, setGroup uintptr = unix.SYS_SETFSUID, unix.SYS_SETFSGID
	if runtime.GOARCH == "arm" || runtime.GOARCH == "386" {
		setUser, setGroup = setfsuid32, setfsgid32
	}
	_, _, errno := syscall.AllThreadsSyscall(setGroup, uintptr(gid), 0, 0)
	if errno == 0 {
		_, _, errno = syscall.AllThreadsSyscall(setUser, uintptr(uid), 0, 0)
	}
	if errno == 0 { // the kernel has switched off the capabilities that concern files
		_, _, errno = syscall.AllThreadsSyscall(unix.SYS_CAPSET,
			uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&held[0])), 0)
	}
	if errno != 0 && errno != syscall.ENOTSUP { // a build with cgo cannot reach all threads, and relies on handOver
		return fmt.Errorf("set the file system user: %w", errno)
	}
	return nil
}
