package resource

import (
	"math"
	"runtime"
	"runtime/debug"
	"strings"
)

// Lowest returns the lowest of some limits. A limit of 0 means that there is none.
func Lowest[T int64 | float64](limits ...T) (lowest T) {
	for _, n := range limits {
		if n > 0 && (lowest == 0 || n < lowest) {
			lowest = n
		}
	}
	return lowest
}

// CoreLimit returns how many cores the process can use: its cgroup quota, GOMAXPROCS or the CPUs that it may
// run on, whichever is lowest.
func CoreLimit() float64 {
	return Lowest(cgroupCores("/"), float64(runtime.GOMAXPROCS(0)), float64(runtime.NumCPU()))
}

// CgroupMemory returns the lowest memory limit of the cgroups of the process in bytes, or 0 if there is none.
func CgroupMemory() int64 { return cgroupMemory("/") }

// RuntimeMemory returns the soft memory limit of the Go runtime in bytes, or 0 if there is none.
func RuntimeMemory() int64 {
	if n := debug.SetMemoryLimit(-1); n < math.MaxInt64 {
		return n
	}
	return 0
}

// MachineMemory returns the memory of the machine in bytes, or 0 if it is unknown.
func MachineMemory() int64 { return machineMemory("/") }

func machineMemory(root string) int64 {
	for line := range strings.Lines(readFile(root, "proc/meminfo")) {
		if words := strings.Fields(line); len(words) >= 2 && words[0] == "MemTotal:" {
			return parseLimit(words[1]) << 10
		}
	}
	return 0
}
