//go:build unix

package datagram

import (
	"net"
	"net/netip"
	"strconv"
	"syscall"
)

// write fails if the send buffer is full, where package net would wait. Replies to forged addresses in the
// local network fill that buffer while the kernel waits for ARP, and the port's reader sends some replies itself.
func (s *socket) write(datagram, oob []byte, to netip.AddrPort) error {
	var addr syscall.Sockaddr
	if s.bound.Addr().Is4() && to.Addr().Is4() {
		addr = &syscall.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	} else {
		addr = &syscall.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16(), ZoneId: zoneIndex(to.Addr().Zone())}
	}
	raw, err := s.udp.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = syscall.Sendmsg(int(fd), datagram, oob, addr, 0) }); closed != nil {
		return closed
	}
	return err
}

// zoneIndex returns the interface of a link-local address, which package net gives by name or by number.
func zoneIndex(zone string) uint32 {
	if zone == "" {
		return 0
	}
	if link, err := net.InterfaceByName(zone); err == nil {
		return uint32(link.Index)
	}
	index, _ := strconv.ParseUint(zone, 10, 32)
	return uint32(index)
}
