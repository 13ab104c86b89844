package transport

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

func TestProbesFollowTheKeepAlive(t *testing.T) {
	p := openClients(t, nil)
	mustWrite(t, dialRaw(t, nil, p.Addr()), "\x10")
	c := mustServe(t, p)
	want := func(what string, level, option, want int) {
		t.Helper()
		raw, err := c.t.raw.(syscall.Conn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		failed := raw.Control(func(fd uintptr) { got, err = syscall.GetsockoptInt(int(fd), level, option) })
		if err := errors.Join(failed, err); err != nil || got != want {
			t.Errorf("%s is %d, want %d: %v", what, got, want, err)
		}
	}
	const userTimeout = 0x12
	c.AllowSilence(30 * time.Minute)
	want("SO_KEEPALIVE", syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 0)
	want("TCP_USER_TIMEOUT", syscall.IPPROTO_TCP, userTimeout, 1_800_000)
	c.ProbeAfter(9 * time.Hour)
	want("SO_KEEPALIVE", syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1)
	want("TCP_KEEPIDLE", syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, 9*3600)
}

func TestIdleTimeAndReset(t *testing.T) {
	p := openClients(t, nil)
	client := dialRaw(t, nil, p.Addr())
	mustWrite(t, client, "\x10")
	c := mustServe(t, p)
	time.Sleep(100 * time.Millisecond)
	if idle := socket.IdleTime(c.t.raw); idle < 50*time.Millisecond || idle > time.Minute {
		t.Errorf("the idle time is %v after 100ms", idle)
	}
	c.Reset()
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client read %v, want a reset", err)
	}
}
