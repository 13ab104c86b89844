package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	_ "time/tzdata" // rules may name a time zone, and the image has no files for that

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/lib/release"
)

// The linker can set both: -ldflags "-X main.version=1.2.3 -X main.revision=COMMIT".
var (
	version  = release.Version
	revision string
)

// Exit codes mean what those of flotilla mean.
const (
	exitFailed      = 1
	exitUsage       = 2
	exitAuth        = 3
	exitNotFound    = 4
	exitUnreachable = 6
	exitGuard       = 8
)

// codedError is an error that knows its exit code.
type codedError struct {
	error
	code int
}

func usage(err error) error { return codedError{err, exitUsage} }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once, which loses nothing
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run is the program without the process: it returns the exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	a := &app{in: in, out: escaper{out}, errOut: escaper{errOut}}
	err := a.dispatch(ctx, args)
	if err == nil {
		return 0
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		fmt.Fprintln(a.errOut, "flotilla connect:", line)
	}
	return exitCode(err)
}

func exitCode(err error) int {
	coded, known := errors.AsType[codedError](err)
	// A panic ends with 2, too. A supervisor that must tell it from a wrong file asks for another code.
	own, _ := strconv.ParseUint(os.Getenv("FLOTILLA_USAGE_EXIT_CODE"), 10, 8)
	switch {
	case coded.code == exitUsage && own > 0:
		return int(own)
	case known:
		return coded.code
	case sink.IsRefusal(err):
		return exitAuth
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return exitUnreachable
	}
	return exitFailed
}

func (a *app) version(context.Context, []string) error {
	_, err := fmt.Fprintf(a.out, "flotilla-connect %s %s %s/%s commit %s\n", version, runtime.Version(), runtime.GOOS,
		runtime.GOARCH, release.Commit(revision, version))
	return err
}
