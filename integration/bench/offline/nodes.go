package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// A node is idle while it stays below both rates, which leave space for heartbeats and leases.
const (
	idleBytesPerSecond = 500_000
	idleTicksPerSecond = 20 // of 100 for one core
)

// settleLimit bounds the wait for a cluster that never becomes idle.
const settleLimit = 5 * time.Minute

// nodes reads the kernel's counters for the processes of a cluster.
type nodes struct {
	pids  []string
	quiet time.Duration
}

// usage holds the counters of one node. All but ticks are in bytes.
type usage struct{ written, resident, peak, ticks float64 }

func (n *nodes) read() ([]usage, error) {
	var all []usage
	for _, pid := range n.pids {
		var failed error
		get := func(file, label string, field int) float64 {
			v, err := procNumber("/proc/"+pid+"/"+file, label, field)
			if err != nil {
				failed = err
			}
			return v
		}
		all = append(all, usage{
			written: get("io", "\nwrite_bytes:", 0), ticks: get("stat", ") ", 11) + get("stat", ") ", 12),
			resident: 1024 * get("status", "VmRSS:", 0), peak: 1024 * get("status", "VmHWM:", 0),
		})
		if failed != nil {
			return nil, fmt.Errorf("read the counters of a node: %w", failed)
		}
	}
	return all, nil
}

// procNumber returns one of the fields that follow label in a file.
func procNumber(path, label string, field int) (float64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), label)
	fields := strings.Fields(rest)
	if field >= len(fields) {
		return 0, fmt.Errorf("%s has no %q", path, label)
	}
	return strconv.ParseFloat(fields[field], 64)
}

// begin resets the peak of each node's resident memory, and returns the counters.
func (n *nodes) begin() ([]usage, error) {
	for _, pid := range n.pids {
		if err := os.WriteFile("/proc/"+pid+"/clear_refs", []byte("5"), 0); err != nil {
			return nil, fmt.Errorf("reset the peak memory: %w", err)
		}
	}
	return n.read()
}

// settle waits until flushes and compactions have finished, and returns the counters.
func (n *nodes) settle() ([]usage, error) {
	last, err := n.read()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	for busy := began; time.Since(busy) < n.quiet; {
		if busy.Sub(began) > settleLimit {
			return nil, errors.New("the nodes have not become idle within " + settleLimit.String())
		}
		time.Sleep(time.Second)
		now, err := n.read()
		if err != nil {
			return nil, err
		}
		if c := costBetween(last, now); c.written > idleBytesPerSecond || c.ticks > idleTicksPerSecond {
			busy = time.Now()
		}
		last = now
	}
	return last, nil
}

// costSince lets the nodes settle, and returns what they have used since before.
func (n *nodes) costSince(before []usage) (cost, error) {
	after, err := n.settle()
	if err != nil {
		return cost{}, err
	}
	return costBetween(before, after), nil
}

// cost holds, for each resource, the highest use of any node.
type cost struct{ written, added, peak, ticks float64 }

func costBetween(before, after []usage) (c cost) {
	for i, a := range after {
		c.written = max(c.written, a.written-before[i].written)
		c.ticks = max(c.ticks, a.ticks-before[i].ticks)
		c.added = max(c.added, a.peak-before[i].resident)
		c.peak = max(c.peak, a.peak)
	}
	return c
}

func (c cost) printMemory() {
	result("memory added per node, MB", c.added/megabyte)
	result("peak memory per node, MB", c.peak/megabyte)
}
