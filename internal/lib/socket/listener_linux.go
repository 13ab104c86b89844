//go:build amd64 || arm64

package socket

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// Inherit sets the keep-alive of a listener on its own socket. Linux passes it on to the connections, which
// saves four calls for each of them.
func Inherit(lc *net.ListenConfig) {
	k := lc.KeepAliveConfig
	if !k.Enable || k.Idle < time.Second || k.Interval < time.Second || k.Count < 1 {
		return // package net knows what such values mean
	}
	lc.KeepAlive, lc.KeepAliveConfig = -1, net.KeepAliveConfig{}
	lc.SetMultipathTCP(false) // older kernels refuse these options on such a socket
	lc.Control = func(_, _ string, raw syscall.RawConn) (failed error) {
		err := raw.Control(func(fd uintptr) {
			failed = errors.Join(
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1),
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, int(k.Idle/time.Second)),
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, int(k.Interval/time.Second)),
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT, k.Count))
		})
		return errors.Join(err, failed)
	}
}

// HoldSilent lets the kernel keep a new connection until its first byte has come or limit has passed.
// A limit of 0 ends that. It does nothing to a listener without a socket.
func HoldSilent(l net.Listener, limit time.Duration) {
	s, ok := l.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // where the kernel refuses, connections come at once
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, int(limit/time.Second))
		})
	}
}
