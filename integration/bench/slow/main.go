package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"
)

var errUsage = errors.New("usage: slow disk DELAY COUNTER PROGRAM [ARG...] | link DELAY LISTEN TARGET | probe DIR")

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "slow:", err)
		os.Exit(125) // as env and timeout do, to tell this failure from one of PROGRAM
	}
}

func run(args []string) error {
	if len(args) == 2 && args[0] == "probe" {
		return probe(args[1])
	}
	if len(args) < 2 {
		return errUsage
	}
	delay, err := time.ParseDuration(args[1])
	if err != nil || delay < 0 {
		return fmt.Errorf("the delay must be a duration such as 2ms, not %q", args[1])
	}
	switch {
	case args[0] == "disk" && len(args) >= 4:
		return execSlowly(delay, args[2], args[3:])
	case args[0] == "supervise" && len(args) == 2: // started by execSlowly
		return supervise(delay)
	case args[0] == "link" && len(args) == 4:
		l, err := net.Listen("tcp", args[2])
		if err != nil {
			return err
		}
		return forward(l, args[3], delay)
	}
	return errUsage
}

// probes is the number of fsyncs that probe measures.
const probes = 31

func probe(dir string) (err error) {
	f, err := os.CreateTemp(dir, "probe")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	times := make([]time.Duration, probes)
	for i := range times {
		began := time.Now()
		if _, err := f.Write(make([]byte, 512)); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	_, err = fmt.Printf("%.3f\n", times[probes/2].Seconds()*1000)
	return err
}
