package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

var errUsage = errors.New("usage: outage -pid PID [flags] VICTIM SURVIVOR [SURVIVOR...]")

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "outage:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("outage", flag.ExitOnError)
	wait := flags.Duration("wait", 30*time.Second, "stop waiting for the cluster after this time")
	pid := flags.Int("pid", 0, "the process of the victim")
	freeze := flags.Bool("freeze", false, "send SIGSTOP instead of SIGKILL")
	observe := flags.Duration("observe", 7*time.Second, "publish for at least this time after the signal")
	drain := flags.Duration("drain", 35*time.Second, "then wait at most this time for acknowledged messages")
	if err := flags.Parse(args); err != nil || *pid < 2 || flags.NArg() < 2 {
		return errUsage
	}
	f := failover{victim: flags.Arg(0), survivors: flags.Args()[1:], wait: *wait, observe: *observe, drain: *drain}
	result, err := f.run(ctx, func() error { return signal(*pid, *freeze) })
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}
