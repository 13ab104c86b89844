package resource

import (
	"os"
	"strings"
)

// ResidentMemory returns the resident set size of the process in bytes, or 0 if it is unknown.
func ResidentMemory() int64 {
	fields := strings.Fields(readFile("/", "proc/self/statm")) // size, resident, ... in pages
	if len(fields) < 2 {
		return 0
	}
	return parseLimit(fields[1]) * int64(os.Getpagesize())
}

// OpenFiles returns the number of open file descriptors of the process, or 0 if it is unknown.
func OpenFiles() int64 {
	// Since Linux 6.2 the size of this directory is the count, which saves listing a million sockets.
	if info, err := os.Stat("/proc/self/fd"); err == nil && info.Size() > 0 {
		return info.Size()
	}
	dir, err := os.Open("/dev/fd")
	if err != nil {
		return 0
	}
	defer func() { _ = dir.Close() }()
	var n int64
	for {
		names, err := dir.Readdirnames(1024)
		n += int64(len(names))
		if err != nil {
			return max(0, n-1) // one of them is dir
		}
	}
}
