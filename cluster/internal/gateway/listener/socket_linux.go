package listener

import (
	"errors"
	"net"
	"syscall"
)

// stopListening makes a socket refuse connections and keep its port.
func stopListening(l net.Listener) error {
	return onSocket(l, func(fd int) error { return syscall.Shutdown(fd, syscall.SHUT_RD) })
}

// listenAgain undoes stopListening. The kernel cuts the length of the queue to what it allows.
func listenAgain(l net.Listener) error {
	return onSocket(l, func(fd int) error { return syscall.Listen(fd, 1<<16-1) })
}

func onSocket(l net.Listener, do func(fd int) error) error {
	s, ok := l.(syscall.Conn)
	if !ok {
		return errors.ErrUnsupported
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := raw.Control(func(fd uintptr) { failed = do(int(fd)) }); err != nil {
		return err
	}
	return failed
}
