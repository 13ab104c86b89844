package loadconn

import (
	"net"
	"strings"
	"syscall"
)

// ipBindAddressNoPort defers the choice of the local port from bind to connect, where it is much cheaper.
const ipBindAddressNoPort = 24

// spreadSource gives client n one of 250 source addresses if the broker is on loopback. A single address has
// about 28,000 ports, and the kernel's search for a free one becomes slow when half of them are in use.
func spreadSource(dialer *net.Dialer, addr string, n int) {
	if !strings.HasPrefix(addr, "127.") {
		return
	}
	dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+n%250))}
	dialer.Control = func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, ipBindAddressNoPort, 1) // only an optimization
		})
	}
}

// DescriptorLimit returns the number of files that this process may have open.
func DescriptorLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return assumedDescriptors
	}
	return int(min(limit.Cur, 1<<30))
}
