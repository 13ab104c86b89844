//go:build !linux || race || !(amd64 || arm64)

package socket

import "net"

// Conn is a TCP connection.
type Conn = net.TCPConn

// Of returns c.
func Of(c *net.TCPConn) *Conn { return c }

// Inherit does nothing: each accepted connection gets the keep-alive by itself.
func Inherit(*net.ListenConfig) {}
