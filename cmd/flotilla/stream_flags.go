package main

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
)

// optionReader reads the flags of the commands for streams and queues. It returns nil for a flag that is not set,
// and collects the usage errors.
type optionReader struct {
	c   *cli.Context
	err error
}

func (r *optionReader) failf(format string, args ...any) {
	r.err = errors.Join(r.err, usagef(format, args...))
}

func (r *optionReader) require(names ...string) {
	for _, name := range names {
		if !r.c.IsSet(name) {
			r.failf("%s needs --%s", r.c.Command.HelpName, name)
		}
	}
}

// text refuses an empty value, which usually comes from an unset shell variable and would select too much.
func (r *optionReader) text(name string) string {
	if r.c.IsSet(name) && r.c.String(name) == "" {
		r.failf("--%s is empty", name)
	}
	return r.c.String(name)
}

// argument refuses an empty argument, which would select another route.
func (r *optionReader) argument(i int) string {
	if r.c.Args().Get(i) == "" {
		r.failf("%s needs %s, but an argument is empty", r.c.Command.HelpName, r.c.Command.ArgsUsage)
	}
	return r.c.Args().Get(i)
}

func (r *optionReader) seconds(name string) *uint32 {
	if !r.c.IsSet(name) {
		return nil
	}
	d, err := config.ParseDuration(r.c.String(name))
	if err != nil {
		r.failf("--%s: %w", name, err)
	} else if d%time.Second != 0 || d > math.MaxUint32*time.Second {
		r.failf("--%s %s: use whole seconds, up to 49710d", name, r.c.String(name))
	}
	return new(uint32(d / time.Second))
}

func (r *optionReader) size(name string) *uint64 {
	if !r.c.IsSet(name) {
		return nil
	}
	n, err := config.ParseSize(r.c.String(name))
	if err != nil {
		r.failf("--%s: %w", name, err)
	}
	return new(uint64(n))
}

func (r *optionReader) number(name string) *uint32 {
	if !r.c.IsSet(name) {
		return nil
	}
	n := r.c.Uint64(name)
	if n > math.MaxUint32 {
		r.failf("--%s %d is too large", name, n)
	}
	return new(uint32(n))
}

func (r *optionReader) boolean(name string) *bool {
	if !r.c.IsSet(name) {
		return nil
	}
	return new(r.c.Bool(name))
}

func (r *optionReader) timeRange() view.TimeRange {
	from, to, err := timerange.ParseLocal(r.text("since"), r.text("until"), time.Now())
	if err != nil {
		r.failf("%w", err)
	}
	return view.TimeRange{From: from, To: to}
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

func nilIfZero[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}

// withoutStale is for the lists that only leaders serve.
func withoutStale(flags []cli.Flag) []cli.Flag {
	return slices.DeleteFunc(flags, func(f cli.Flag) bool { return f.Names()[0] == "stale" })
}

func dedupFlag() cli.Flag {
	return &cli.StringFlag{Name: "dedup-window", Usage: "`TIME`: store a repeated flotilla-id on a topic only once " +
		"within this time; 0 turns this off"}
}

func partitionsFlag() cli.Flag {
	return &cli.IntFlag{Name: "partitions", Usage: "`N`: number of partitions, up to 64; 0 lets the cluster choose"}
}

func shareFilterFlag() cli.Flag {
	return &cli.StringFlag{Name: "filter", Usage: "`FILTER`: topic filter, if several shared subscriptions have this name"}
}
