//go:build amd64 || arm64

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A seccomp filter suspends each fsync and reports it on a listener (see seccomp_unotify(2)). A supervisor
// process lets the call continue after the delay.

// The supervisor inherits these descriptors.
const listenerFD, counterFD = 3, 4

// countEvery is how often the supervisor writes the counter file.
const countEvery = 20 * time.Millisecond

// notification is the kernel's struct seccomp_notif.
type notification struct {
	id      uint64
	_       [2]uint32 // pid and flags
	syscall int32
	_       [15]uint32 // architecture, instruction pointer and arguments
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [3]uint32 // return value and errno
	flags uint32
}

// execSlowly replaces this process with a program whose fsyncs are delayed. It returns only on failure.
func execSlowly(delay time.Duration, counterPath string, argv []string) error {
	program, err := exec.LookPath(argv[0])
	if err != nil {
		return err
	}
	counter, err := os.Create(counterPath)
	if err != nil {
		return err
	}
	runtime.LockOSThread() // the filter belongs to this thread, which must therefore call exec
	listener, err := installFilter()
	if err != nil {
		return fmt.Errorf("install a seccomp filter (needs Linux 5.19): %w", err)
	}
	supervisor := exec.Command("/proc/self/exe", "supervise", delay.String())
	supervisor.Stderr, supervisor.ExtraFiles = os.Stderr, []*os.File{listener, counter}
	// Another thread starts the supervisor. If it inherited the filter, it would wait for its own exit.
	started := make(chan error)
	go func() { started <- supervisor.Start() }()
	if err := <-started; err != nil {
		return err
	}
	return syscall.Exec(program, argv, os.Environ())
}

// installFilter returns the listener for the fsyncs and synchronous opens of this thread and its descendants.
func installFilter() (*os.File, error) {
	const (
		load      = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		ifEqual   = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		ifSet     = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
		verdict   = unix.BPF_RET | unix.BPF_K
		number    = 0  // offsets in struct seccomp_data
		openFlags = 32 // the third argument
	)
	code := []unix.SockFilter{
		{Code: load, K: number},
		{Code: ifEqual, K: unix.SYS_FSYNC, Jt: 4},
		{Code: ifEqual, K: unix.SYS_FDATASYNC, Jt: 3},
		{Code: ifEqual, K: unix.SYS_OPENAT, Jf: 3},
		{Code: load, K: openFlags},
		{Code: ifSet, K: unix.O_DSYNC, Jf: 1},
		{Code: verdict, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: verdict, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return nil, err
	}
	// Without WAIT_KILLABLE_RECV each signal would restart the call, and with it the delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	filter := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return nil, errno
	}
	return os.NewFile(fd, "seccomp listener"), nil
}

// supervise resumes each suspended call after the delay, until no process has the filter any more.
func supervise(delay time.Duration) error {
	signal.Ignore(os.Interrupt, syscall.SIGTERM) // the program still syncs while it shuts down
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0); err != nil {
		return err
	}
	type call struct {
		id  uint64
		due time.Time
	}
	var (
		suspended []call // at most one for each thread of the program
		count     int
		counted   time.Time
		warned    bool
	)
	for gone := false; ; {
		for len(suspended) > 0 && !time.Now().Before(suspended[0].due) {
			resume := response{id: suspended[0].id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&resume))
			suspended = suspended[1:]
		}
		if gone || time.Since(counted) >= countEvery {
			counted = time.Now()
			if _, err := unix.Pwrite(counterFD, fmt.Appendln(nil, count), 0); err != nil || gone {
				return err
			}
		}
		wait := countEvery
		if len(suspended) > 0 {
			wait = max(0, time.Until(suspended[0].due))
		}
		timeout, poll := unix.NsecToTimespec(int64(wait)), []unix.PollFd{{Fd: listenerFD, Events: unix.POLLIN}}
		if _, err := unix.Ppoll(poll, &timeout, nil); err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		gone = poll[0].Revents&unix.POLLHUP != 0
		var n notification
		if poll[0].Revents&unix.POLLIN == 0 || !ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) {
			continue
		}
		suspended = append(suspended, call{n.id, time.Now().Add(delay)})
		if n.syscall != unix.SYS_OPENAT {
			count++
		} else if !warned {
			warned = true
			fmt.Fprintln(os.Stderr, "slow: the program opens a file with O_SYNC or O_DSYNC; writes to it are not delayed")
		}
	}
}

// ioctl reports whether a request to the listener succeeded. It fails if the suspended thread was killed.
func ioctl(request uintptr, arg unsafe.Pointer) bool {
	for {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listenerFD, request, uintptr(arg)); errno != unix.EINTR {
			return errno == 0
		}
	}
}

// sleepUntil is more exact than time.Sleep, which an idle Go process rounds up to a millisecond.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		ts := unix.NsecToTimespec(int64(left))
		_ = unix.Nanosleep(&ts, nil) // a signal ends the sleep early
	}
}
