//go:build !unix

package datagram

import "net/netip"

func (s *socket) write(datagram, oob []byte, to netip.AddrPort) error {
	_, _, err := s.udp.WriteMsgUDPAddrPort(datagram, oob, to)
	return err
}
