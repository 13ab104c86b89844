package resource

import (
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// cgroupDirs yields the directories of the cgroups of this process for a controller, from its own group up to
// the highest visible one: those of a container, or of a systemd unit and its slices. Some directories may not
// exist. root is / except in tests.
func cgroupDirs(root, controller string) iter.Seq[string] {
	return func(yield func(string) bool) {
		mountinfo := readFile(root, "proc/self/mountinfo")
		for line := range strings.Lines(readFile(root, "proc/self/cgroup")) {
			parts := strings.SplitN(strings.TrimSpace(line), ":", 3) // number, controllers, path
			if len(parts) != 3 {
				continue
			}
			hierarchy := ""
			if parts[1] != "" { // version 1 has a tree for each controller
				if !slices.Contains(strings.Split(parts[1], ","), controller) {
					continue
				}
				hierarchy = controller
			}
			mount, group := locate(mountinfo, hierarchy, parts[2])
			for at := path.Clean("/" + group); ; at = path.Dir(at) {
				if !yield(filepath.Join(root, mount, at)) {
					return
				}
				if at == "/" {
					break
				}
			}
		}
	}
}

// locate returns the mount point that shows a cgroup, and the cgroup's path below it. controller is set for
// version 1, and "" for version 2. A container without a cgroup namespace sees its host's paths, but has only
// its own subtree mounted. If no mount matches, locate assumes the standard mount point.
func locate(mountinfo, controller, group string) (mount, below string) {
	mount, below = path.Join("/sys/fs/cgroup", controller), group
	unescape := strings.NewReplacer(`\040`, " ", `\134`, `\`)
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		// ID, parent, device, subtree, mount point, ... - type, source, options
		place, fs := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(fs) < 2 {
			continue
		}
		matches := fs[0] == "cgroup2"
		if controller != "" {
			matches = fs[0] == "cgroup" && slices.Contains(strings.Split(fs[len(fs)-1], ","), controller)
		}
		subtree := strings.TrimSuffix(unescape.Replace(place[3]), "/")
		if rest, inside := strings.CutPrefix(group+"/", subtree+"/"); matches && inside {
			mount, below = unescape.Replace(place[4]), rest // a later mount may hide an earlier one
		}
	}
	return mount, below
}

// cgroupMemory returns the lowest memory limit of the cgroups in bytes, or 0 if there is none.
func cgroupMemory(root string) (limit int64) {
	askedKernel := false
	for dir := range cgroupDirs(root, "memory") {
		version1 := readFile(dir, "memory.limit_in_bytes")
		for _, text := range []string{readFile(dir, "memory.max"), readFile(dir, "memory.high"), version1} {
			limit = Lowest(limit, parseLimit(text))
		}
		if version1 != "" && !askedKernel { // once, because memory.stat is slow in a cgroup with many descendants
			limit, askedKernel = Lowest(limit, inheritedMemory(dir)), true
		}
	}
	return limit
}

// inheritedMemory returns the effective limit of a cgroup of version 1. It includes ancestors that a container
// cannot see, such as its ECS task.
func inheritedMemory(dir string) int64 {
	for line := range strings.Lines(readFile(dir, "memory.stat")) {
		if text, ok := strings.CutPrefix(line, "hierarchical_memory_limit "); ok {
			return parseLimit(text)
		}
	}
	return 0
}

// cgroupCores returns the lowest CPU quota of the cgroups in cores, or 0 if there is none.
func cgroupCores(root string) (cores float64) {
	for dir := range cgroupDirs(root, "cpu") {
		quota, period, ok := strings.Cut(readFile(dir, "cpu.max"), " ")
		if !ok {
			quota, period = readFile(dir, "cpu.cfs_quota_us"), readFile(dir, "cpu.cfs_period_us")
		}
		if p := parseLimit(period); p > 0 {
			cores = Lowest(cores, float64(parseLimit(quota))/float64(p))
		}
	}
	return cores
}

// readFile returns "" for a file that cannot be read: most of the files that may hold a limit do not exist.
func readFile(dir, name string) string {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return ""
	}
	return string(b)
}

// parseLimit returns 0 for "max", for -1 and for the huge number, all of which mean that there is no limit.
func parseLimit(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || n < 0 || n > 1<<50 {
		return 0
	}
	return n
}
