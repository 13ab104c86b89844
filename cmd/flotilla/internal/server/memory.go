package server

import (
	"os"
	"runtime/debug"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// memoryShare is the part of a container's memory that the heap may take; the
// rest is for stacks, the page cache of the stores and the kernel.
const memoryShare = 0.9

// limitMemory tells the collector what the container or the unit allows, which
// the runtime does not find out by itself. GOMEMLIMIT wins.
func limitMemory() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if n := resource.CgroupMemory(); n > 0 {
		debug.SetMemoryLimit(int64(float64(n) * memoryShare))
	}
}

// memoryLimit returns the bytes to which a percentage in limits.memory_high_watermark refers, or 0 if they are
// unknown.
func memoryLimit() int64 {
	var explicit int64
	if os.Getenv("GOMEMLIMIT") != "" {
		explicit = resource.RuntimeMemory()
	}
	return chooseMemoryLimit(explicit, resource.CgroupMemory(), resource.MachineMemory())
}

// chooseMemoryLimit prefers GOMEMLIMIT. A cgroup's limit may exceed the memory that the machine has.
func chooseMemoryLimit(explicit, cgroup, machine int64) int64 {
	if explicit > 0 {
		return explicit
	}
	return resource.Lowest(cgroup, machine)
}

// memoryMark is the high watermark in bytes, 0 for none.
func memoryMark(w config.Watermark, limit int64) int64 {
	if w.Percent > 0 {
		return limit / 100 * int64(w.Percent)
	}
	return w.Bytes
}
