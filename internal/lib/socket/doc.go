// Package socket reads and writes TCP connections with less overhead than package net.
//
// The sockets of package net are non-blocking, but net reports each system call to the scheduler as
// potentially blocking. That wakes the runtime's monitor thread, and a preempted call loses its P to another
// thread. A [Conn] makes short system calls without notifying the scheduler. Go's network poller still
// handles waiting, deadlines and closing.
//
// A goroutine that waits in Read keeps at least 4 KiB of stack. The reader of an idle connection can exit
// instead, and a [Poller] restarts it when data arrives.
//
// Both optimizations apply to Linux on amd64 and arm64. Other platforms use package net.
//
// The package does not depend on the broker. Each Poller has one goroutine. The lock order is: the read or
// write lock of a Conn, its parking lock, then the Poller's lock.
package socket
