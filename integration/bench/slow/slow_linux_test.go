//go:build amd64 || arm64

package main

import (
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestMain makes the test binary act as the command when a test starts it again.
func TestMain(m *testing.M) {
	if os.Getenv("SLOW_AS_COMMAND") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestDiskDelaysAndCountsFsyncs(t *testing.T) {
	dir := t.TempDir()
	counter := filepath.Join(dir, "count")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "disk", "7ms", counter, os.Args[0], "probe", dir)
	cmd.Env = append(os.Environ(), "SLOW_AS_COMMAND=1")
	out, err := cmd.CombinedOutput() // returns after the supervisor, which shares the pipe
	if strings.Contains(string(out), "install a seccomp filter") {
		t.Skipf("this kernel cannot delay fsyncs: %s", out)
	}
	if ms, _ := strconv.ParseFloat(strings.TrimSpace(string(out)), 64); err != nil || ms < 7 {
		t.Errorf("the probe printed %q (%v), want at least 7 ms", out, err)
	}
	if count, err := os.ReadFile(counter); err != nil || string(count) != strconv.Itoa(probes)+"\n" {
		t.Errorf("counted %q (%v), want %d", count, err, probes)
	}
}

func TestLinkDelaysBothDirections(t *testing.T) {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	const delay = 20 * time.Millisecond
	server, link := listen(), listen()
	go func() { _ = forward(link, server.Addr().String(), delay) }()
	go func() {
		if c, err := server.Accept(); err == nil {
			_, _ = io.CopyN(c, c, 4)
			_ = c.Close()
		}
	}()
	c, err := net.Dial("tcp", link.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	began := time.Now()
	if _, err := io.WriteString(c, "ping"); err != nil {
		t.Fatal(err)
	}
	if echo, err := io.ReadAll(c); err != nil || string(echo) != "ping" || time.Since(began) < 2*delay {
		t.Errorf("got %q (%v) after %v, want the echo after at least %v", echo, err, time.Since(began), 2*delay)
	}
}
