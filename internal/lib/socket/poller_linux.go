//go:build amd64 || arm64

package socket

import (
	"errors"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// Poller waits for many quiet connections on one goroutine, which begins with the first of them.
type Poller struct {
	// Period is how long a peer is silent at least before its connection counts as quiet.
	Period time.Duration

	wg sync.WaitGroup

	mu     sync.Mutex
	file   *os.File // an epoll instance, for which Go's own poller waits
	epoll  int      // its descriptor
	conns  map[int32]*Conn
	closed bool
}

// watch asks for one call of c.readable. The caller holds the lock of c, and c is not closed.
func (p *Poller) watch(c *Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.openLocked(); err != nil {
		return err
	}
	op, event := syscall.EPOLL_CTL_MOD, syscall.EpollEvent{Fd: c.park.fd}
	if event.Fd == 0 {
		op, event.Fd = syscall.EPOLL_CTL_ADD, c.descriptor()
	}
	if event.Fd == 0 {
		return syscall.EBADF
	}
	event.Events = syscall.EPOLLIN | syscall.EPOLLRDHUP | syscall.EPOLLONESHOT
	if err := syscall.EpollCtl(p.epoll, op, int(event.Fd), &event); err != nil {
		return err
	}
	c.park.fd, p.conns[event.Fd] = event.Fd, c
	return nil
}

// descriptor returns 0 if there is none.
func (c *Conn) descriptor() (fd int32) {
	_ = c.raw.Control(func(d uintptr) { fd = int32(d) })
	return fd
}

// forget undoes watch, so that a busy connection costs the poller nothing.
func (p *Poller) forget(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		_ = syscall.EpollCtl(p.epoll, syscall.EPOLL_CTL_DEL, int(c.park.fd), nil) // watch has added it
	}
	delete(p.conns, c.park.fd)
	c.park.fd = 0
}

func (p *Poller) openLocked() error {
	if p.closed {
		return net.ErrClosed
	}
	if p.file != nil {
		return nil
	}
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	err = syscall.SetNonblock(fd, true)
	file := os.NewFile(uintptr(fd), "epoll")
	raw, rawErr := file.SyscallConn()
	// Only a file that Go's poller has taken accepts a deadline.
	if err := errors.Join(err, rawErr, file.SetReadDeadline(time.Time{})); err != nil {
		return errors.Join(err, file.Close())
	}
	p.file, p.epoll, p.conns = file, fd, map[int32]*Conn{}
	p.wg.Go(func() {
		_ = raw.Read(p.wakeReadable) // it ends with the file
		p.giveUp()
	})
	return nil
}

// wakeReadable takes all events that there are. It reports whether the poller is broken.
func (p *Poller) wakeReadable(fd uintptr) bool {
	var events [512]syscall.EpollEvent
	for {
		n, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, fd,
			uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
		if errno == syscall.EINTR {
			continue
		}
		if errno != 0 {
			return true
		}
		for _, e := range events[:n] {
			p.mu.Lock()
			c := p.conns[e.Fd]
			p.mu.Unlock()
			if c != nil {
				c.readable()
			}
		}
		if int(n) < len(events) {
			return false
		}
		runtime.Gosched() // a fleet that wakes at once would otherwise fill the run queue, in front of Raft heartbeats
	}
}

// giveUp hands all connections back to their readers.
func (p *Poller) giveUp() {
	p.mu.Lock()
	conns := p.conns
	p.closed, p.conns = true, nil
	p.mu.Unlock()
	for _, c := range conns {
		c.readable()
	}
}

// Close ends the goroutine. Connections stay open, and their readers wait in Read.
func (p *Poller) Close() {
	p.mu.Lock()
	file := p.file
	p.closed, p.file = true, nil
	p.mu.Unlock()
	if file != nil {
		_ = file.Close()
	}
	p.wg.Wait()
}
