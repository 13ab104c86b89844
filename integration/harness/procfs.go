package harness

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// diallers tells which process dialled a connection. All nodes dial from loopback, so the socket is looked up
// in /proc, where each process lists the inodes of its sockets. One reading answers all who asked before it began.
type diallers struct {
	pids func() map[int]string // by process id: what to call it

	mu      sync.Mutex
	next    *dialReading // guarded by mu: for those who ask now
	running bool         // guarded by mu: a goroutine reads
}

type dialReading struct {
	done    chan struct{}
	byInode map[string]string
}

// of names the process that dialled conn, "" if it is gone or not one of ours.
func (d *diallers) of(conn net.Conn) string {
	inode, err := peerInode(conn)
	if err != nil {
		return ""
	}
	d.mu.Lock()
	if d.next == nil {
		d.next = &dialReading{done: make(chan struct{})}
	}
	r := d.next
	if !d.running {
		d.running = true
		go d.run()
	}
	d.mu.Unlock()
	<-r.done
	return r.byInode[inode]
}

// run reads until nobody asks any more.
func (d *diallers) run() {
	for {
		d.mu.Lock()
		r := d.next
		d.next = nil
		d.running = r != nil
		d.mu.Unlock()
		if r == nil {
			return
		}
		r.byInode = socketInodes(d.pids())
		close(r.done)
	}
}

// pids are the processes of the nodes that run.
func (c *Cluster) pids() map[int]string {
	pids := map[int]string{}
	for _, n := range c.Nodes {
		if pid := n.Pid(); pid != 0 {
			pids[pid] = n.ID
		}
	}
	return pids
}

// socketInodes are the sockets of processes, with the names of those.
func socketInodes(pids map[int]string) map[string]string {
	owner := map[string]string{}
	for pid, name := range pids {
		dir := fmt.Sprintf("/proc/%d/fd", pid)
		entries, _ := os.ReadDir(dir) // none, if the process has ended
		for _, e := range entries {
			target, _ := os.Readlink(filepath.Join(dir, e.Name()))
			if inode, ok := strings.CutPrefix(target, "socket:["); ok {
				owner[strings.TrimSuffix(inode, "]")] = name
			}
		}
	}
	return owner
}

// peerInode returns the inode of the other end of an IPv4 loopback connection, through sock_diag(7). On a busy
// machine, reading all sockets from /proc/net/tcp takes longer than a node waits for its peer.
func peerInode(conn net.Conn) (string, error) {
	const sockDiagByFamily, inodeOffset = 20, syscall.NLMSG_HDRLEN + 68
	var request struct { // inet_diag_req_v2
		Header           syscall.NlMsghdr
		Family, Protocol uint8
		_                [6]byte
		Ports            [2][2]byte
		Addrs            [2][16]byte
		_                uint32
		Cookie           int64
	}
	request.Header = syscall.NlMsghdr{Len: uint32(binary.Size(request)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST}
	request.Family, request.Protocol, request.Cookie = syscall.AF_INET, syscall.IPPROTO_TCP, -1
	for i, end := range []net.Addr{conn.RemoteAddr(), conn.LocalAddr()} {
		if addr, ok := end.(*net.TCPAddr); ok {
			binary.BigEndian.PutUint16(request.Ports[i][:], uint16(addr.Port))
			copy(request.Addrs[i][:], addr.IP.To4())
		}
	}
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return "", err
	}
	kernel := os.NewFile(uintptr(fd), "sock_diag")
	defer kernel.Close()
	if err := binary.Write(kernel, binary.NativeEndian, request); err != nil {
		return "", err
	}
	reply := make([]byte, 1024)
	if _, err := kernel.Read(reply); err != nil {
		return "", err
	}
	if binary.NativeEndian.Uint16(reply[4:]) != sockDiagByFamily {
		return "", fmt.Errorf("no socket at %s", conn.RemoteAddr())
	}
	return fmt.Sprint(binary.NativeEndian.Uint32(reply[inodeOffset:])), nil
}

// stopped tells whether every thread of a process is in state T.
func stopped(pid int) bool {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil {
		return false
	}
	for _, path := range threads {
		b, err := os.ReadFile(path)
		if err != nil {
			continue // the thread has ended
		}
		// The state follows the name, which stands in parentheses and may hold anything.
		if at := strings.LastIndexByte(string(b), ')'); at < 0 || !strings.HasPrefix(string(b[at+1:]), " T") {
			return false
		}
	}
	return true
}

// Memory is what the process holds now and held at most, in bytes of resident memory; 0 when nothing runs.
func (n *Node) Memory() (now, peak int64) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	if err != nil {
		return 0, 0
	}
	for line := range strings.Lines(string(b)) {
		var kib int64
		if _, err := fmt.Sscanf(line, "VmRSS: %d kB", &kib); err == nil {
			now = kib << 10
		}
		if _, err := fmt.Sscanf(line, "VmHWM: %d kB", &kib); err == nil {
			peak = kib << 10
		}
	}
	return now, peak
}

// Load is the machine's load average over the last minute: figures are printed beside it.
func Load() float64 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	var load float64
	_, _ = fmt.Sscan(string(b), &load)
	return load
}

// ProcessorShares returns a function that tells what became of the machine's processor time since: the share
// that was idle, and the share that the host of a virtual machine gave to others. Both are NaN without /proc.
func ProcessorShares() func() (idle, stolen float64) {
	ticks := func() (idle, stolen, all float64) {
		stat, _ := os.ReadFile("/proc/stat")
		var user, nice, system, disk, hard, soft float64
		_, _ = fmt.Sscan(string(stat), new(string), &user, &nice, &system, &idle, &disk, &hard, &soft, &stolen)
		return idle + disk, stolen, user + nice + system + idle + disk + hard + soft + stolen
	}
	idleBefore, stolenBefore, allBefore := ticks()
	return func() (float64, float64) {
		idle, stolen, all := ticks()
		return (idle - idleBefore) / (all - allBefore), (stolen - stolenBefore) / (all - allBefore)
	}
}
