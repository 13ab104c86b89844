package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

// TestAddressIsWaitedFor: a node that a supervisor has started waits for a port that is free a moment later,
// and says for which.
func TestAddressIsWaitedFor(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	c.ClusterAddr, c.AdminAddr, c.MQTTAddr = "127.0.0.1:0", config.None, config.Addr(taken.Addr().String())
	if err := awaitAddrs(t.Context(), &c, newSupervisor(zap.NewNop(), func(string) string { return "" })); err != nil {
		t.Errorf("without a supervisor: %v", err)
	}
	socket := t.TempDir() + "/notify"
	heard, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer heard.Close()
	done := make(chan error, 1)
	sup := &supervisor{lg: zap.NewNop(), socket: socket}
	go func() { done <- awaitAddrs(t.Context(), &c, sup) }()
	buf := make([]byte, 1024)
	n, err := heard.Read(buf)
	if err != nil || !strings.HasPrefix(string(buf[:n]), "STATUS=waiting for a listen address: mqtt_addr: ") {
		t.Errorf("the supervisor hears %q, %v", buf[:n], err)
	}
	_ = taken.Close()
	if err := <-done; err != nil {
		t.Error(err)
	}

	c.MQTTAddr = "192.0.2.1:1883" // an address for documents: no machine has it
	ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Millisecond, errors.New("stopped"))
	defer cancel()
	if err := awaitAddrs(ctx, &c, sup); err == nil || err.Error() != "stopped" {
		t.Errorf("an address that never comes: %v", err)
	}
}
