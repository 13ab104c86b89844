package transport

import "net"

// ProxyAddr returns the address of the proxy that named the client's, nil
// without one.
func (c *Conn) ProxyAddr() net.Addr {
	if c.t.proxied == nil {
		return nil
	}
	return c.t.raw.RemoteAddr()
}

func (s *connSet) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}
