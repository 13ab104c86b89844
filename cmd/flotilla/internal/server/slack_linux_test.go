package server

import (
	"errors"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"
)

func TestGoroutinesKeepTheirTimerSlack(t *testing.T) {
	if os.Getenv("FLOTILLA_TEST_SLACK") == "" { // a node calls slowSysmon once, while it has few threads
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
		child.Env = append(os.Environ(), "FLOTILLA_TEST_SLACK=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	slack := func() time.Duration {
		ns, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
		return time.Duration(ns)
	}
	if _, _, err := syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0); errors.Is(err, syscall.ENOTSUP) {
		t.Skip("with cgo, no thread changes its slack")
	}
	usual := slack()
	slowSysmon()
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() {
			if got := slack(); got != usual {
				t.Errorf("a goroutine runs with a slack of %v, want %v", got, usual)
			}
		})
	}
	wg.Wait()
}
