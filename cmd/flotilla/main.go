package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // the image has no time zone files, so TZ would be ignored in it

	"github.com/flotilla-mqtt/flotilla/internal/lib/release"
)

// The linker can set both: -ldflags "-X main.version=1.2.3 -X main.revision=COMMIT".
var (
	version  = release.Version
	revision string
)

func main() { os.Exit(realMain()) }

// realMain lets deferred calls run before the exit.
func realMain() int {
	ctx, stop := untilSignal(context.Background(), os.Exit)
	defer stop()
	return run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr)
}

// run is the program without the process: it returns the exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	a := newApp(in, out, errOut)
	a.interrupted = ctx.Done()
	err := helpWithHost(args)
	if err == nil {
		err = a.cli.RunContext(ctx, reorder(a.cli, args))
	}
	if err == nil {
		return exitOK
	}
	return supervised(a.report(ctx, err), err)
}

// untilSignal returns a context that ends with the first SIGINT or SIGTERM. A
// second one exits at once, which is as safe as a crash.
func untilSignal(parent context.Context, exit func(int)) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2) // two, so that the second is never missed
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	done := make(chan struct{})
	go func() {
		select {
		case s := <-signals:
			cancel(&signalError{s})
		case <-done:
			return
		}
		select {
		case <-signals:
			exit(exitInterrupted)
		case <-done:
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		cancel(nil)
	}
}

// signalError is the cause of a context that a signal ended.
type signalError struct{ signal os.Signal }

func (e *signalError) Error() string { return "stopped by " + e.signal.String() }
