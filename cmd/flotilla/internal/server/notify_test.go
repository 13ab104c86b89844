package server

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestSupervisorHears sends every state to a socket as systemd would give it.
func TestSupervisorHears(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	heard := func() string {
		t.Helper()
		b := make([]byte, 64)
		if err := conn.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		n, err := conn.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
	env := map[string]string{"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "20000"}
	s := newSupervisor(zap.NewNop(), func(k string) string { return env[k] })
	s.say("READY=1")
	if got := heard(); got != "READY=1" {
		t.Errorf("heard %q", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	alive := true
	go func() { defer close(done); s.watch(ctx, func() bool { return alive }) }()
	for range 3 {
		if got := heard(); got != "WATCHDOG=1" {
			t.Errorf("heard %q", got)
		}
	}
	cancel()
	<-done
	// Meant for another process, and nobody there at all: nothing happens.
	env["WATCHDOG_PID"] = "1"
	if s := newSupervisor(zap.NewNop(), func(k string) string { return env[k] }); s.watchdog != 0 {
		t.Error("another process's watchdog was taken for ours")
	}
	newSupervisor(zap.NewNop(), func(string) string { return "" }).say("READY=1")
}

func TestDrainedNodeReportsItsStart(t *testing.T) {
	nodes, _ := clustertest.Form(t, 2, func(c *cluster.Config) { c.Settings.Shards = 1 })
	clustertest.WaitFor(t, time.Minute, "the drain", func() string {
		if _, err := nodes[0].DrainNode(t.Context(), "n2", 0, false); err != nil {
			return err.Error()
		}
		if state := clustertest.StateOf(nodes[1], "n2"); state != "drained" {
			return state
		}
		return ""
	})
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	expect := func(states ...string) {
		t.Helper()
		b := make([]byte, 1024)
		for _, want := range states {
			_ = conn.SetReadDeadline(time.Now().Add(30 * time.Second))
			if n, err := conn.Read(b); err != nil || string(b[:n]) != want {
				t.Fatalf("heard %q, %v; want %q", b[:n], err, want)
			}
		}
	}
	env := map[string]string{"NOTIFY_SOCKET": path}
	p := &process{lg: zap.NewNop(), node: nodes[1], sup: newSupervisor(zap.NewNop(), func(k string) string { return env[k] })}
	done := p.watchReady(t.Context())
	expect("STATUS=drained", "READY=1")
	if err := nodes[0].UndrainNode(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	expect("STATUS=ready")
	<-done
}
