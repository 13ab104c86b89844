package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const megabyte = 1_000_000

// measurement is one run against one cluster.
type measurement struct {
	nodes
	urls    []string
	version mqtt.Version
	payload string
	source  string

	size, megabytes                 int
	sessions, returning, connecting int
	duration                        time.Duration
}

func main() {
	debug.SetGCPercent(400) // The load shares its CPUs with the broker.
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "offline:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	var m measurement
	pids := flag.String("pids", "", "process IDs of the nodes")
	urls := flag.String("urls", "", "MQTT URLs of the nodes")
	version := flag.String("mqtt-version", "5", "5 or 3.1.1")
	flag.DurationVar(&m.quiet, "quiet", 5*time.Second, "how long the nodes must be idle to have settled")
	flag.StringVar(&m.payload, "payload", bench.PayloadRandom, "kind of payload")
	flag.IntVar(&m.size, "size", 4096, "bytes of a payload")
	flag.IntVar(&m.megabytes, "megabytes", 200, "size of the backlog")
	flag.IntVar(&m.sessions, "sessions", 10_000, "offline sessions of the broadcast")
	flag.IntVar(&m.returning, "returning", 10_000, "devices that return after the broadcast")
	flag.IntVar(&m.connecting, "connecting", 1024, "sessions that are created concurrently")
	flag.DurationVar(&m.duration, "duration", 4*time.Second, "how long a healthy reader runs beside the stalled ones")
	flag.StringVar(&m.source, "source", "queue", "what stalled readers read: stream, queue, retained or clean")
	flag.Parse()
	m.pids, m.urls = strings.Split(*pids, ","), strings.Split(*urls, ",")
	m.version = map[string]mqtt.Version{"5": mqtt.V5, "3.1.1": mqtt.V311}[*version]
	m.returning = min(m.returning, m.sessions)
	measure := map[string]func(context.Context) error{
		"backlog": m.backlog, "connected": m.connected, "broadcast": m.broadcast, "spread": m.spread, "stalled": m.stalled,
	}[flag.Arg(0)]
	if measure == nil || flag.NArg() != 1 || *pids == "" || *urls == "" || m.version == 0 {
		return errors.New("usage: offline -pids PID,... -urls URL,... [-mqtt-version 5|3.1.1] " +
			"backlog|connected|broadcast|spread|stalled")
	}
	if min(m.size, m.megabytes, m.returning, m.connecting) < 1 {
		return errors.New("all numbers must be above 0")
	}
	return measure(ctx)
}

// load returns the configuration that all measurements share.
func (m *measurement) load() bench.Config {
	c := bench.DefaultConfig()
	c.URLs, c.Version, c.Payload, c.Size, c.QoS = m.urls, m.version, m.payload, m.size, 1
	c.Duration, c.Drain, c.KeepAlive = 24*time.Hour, time.Minute, 0
	c.Log = func(line string) { fmt.Fprintln(os.Stderr, line) }
	return c
}

// complete returns an error unless count messages were acknowledged, and delivered in order.
func complete(rep *bench.Report, count uint64) error {
	if rep.Acked != count || rep.Lost > 0 || rep.OutOfOrder > 0 {
		return fmt.Errorf("%d of %d messages acknowledged, %d not delivered, %d out of order",
			rep.Acked, count, rep.Lost, rep.OutOfOrder)
	}
	return nil
}

func result(title string, value float64) { fmt.Printf("%s\t%f\n", title, value) }
