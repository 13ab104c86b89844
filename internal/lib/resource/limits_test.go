package resource

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// tree writes files below a new directory and returns it.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestMemoryLimitIsTheLowestUpToTheRoot: the limit of a unit stands in its own group, that of a slice above
// it, and that of a container in what it sees as the root.
func TestMemoryLimitIsTheLowestUpToTheRoot(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"MemoryMax of the unit": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/flotilla.service\n",
			"sys/fs/cgroup/system.slice/flotilla.service/memory.max":  "1000000\n",
			"sys/fs/cgroup/system.slice/flotilla.service/memory.high": "max\n",
			"sys/fs/cgroup/system.slice/memory.max":                   "max\n",
		}, 1000000},
		"a slice that is smaller": {map[string]string{
			"proc/self/cgroup": "0::/a.slice/flotilla.service\n",
			"sys/fs/cgroup/a.slice/flotilla.service/memory.max": "2000000\n",
			"sys/fs/cgroup/a.slice/memory.high":                 "1500000\n",
		}, 1500000},
		"a container": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "3000000\n",
		}, 3000000},
		"a container that sees its host's path": {map[string]string{
			"proc/self/cgroup": "12:cpuset:/docker/abc\n5:hugetlb,memory:/docker/abc\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "4000000\n",
		}, 4000000},
		"no limit": {map[string]string{
			"proc/self/cgroup": "5:memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "9223372036854771712\n",
		}, 0},
		"a task that the container cannot see": {map[string]string{
			"proc/self/cgroup": "4:memory:/ecs/task/abc\n",

			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat":           "cache 1\nhierarchical_memory_limit 5000000\nhierarchical_memsw_limit 7\n",
		}, 5000000},
		"a unit inside a container that sees its host's path": {map[string]string{
			"proc/self/cgroup":    "4:memory:/system.slice/a\\x2db.scope/f.service\n",
			"proc/self/mountinfo": "40 36 0:36 /system.slice/a\\134x2db.scope /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory\n",

			"sys/fs/cgroup/memory/f.service/memory.limit_in_bytes":    "6000000\n",
			"sys/fs/cgroup/memory/system.slice/memory.limit_in_bytes": "1000\n", // not an ancestor
		}, 6000000},
		"another mount point": {map[string]string{
			"proc/self/cgroup": "4:memory:/x\n",
			"proc/self/mountinfo": "40 36 0:36 / /cgroup/memory rw - cgroup cgroup rw,memory\n" +
				"41 36 0:37 / /cgroup/cpu rw - cgroup cgroup rw,cpu\n",
			"cgroup/memory/x/memory.limit_in_bytes": "7000000\n",
		}, 7000000},
		"a namespace, with the host's tree mounted too": {map[string]string{
			"proc/self/cgroup": "0::/\n",
			"proc/self/mountinfo": "40 36 0:36 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n" +
				"41 36 0:36 /../.. /host/cgroup ro - cgroup2 cgroup rw\n",
			"sys/fs/cgroup/memory.max": "8000000\n",
		}, 8000000},
		"colons in the path": {map[string]string{
			"proc/self/cgroup": "0::/p.slice:cri:abc\n", "sys/fs/cgroup/p.slice:cri:abc/memory.max": "9000000\n",
		}, 9000000},
		"no control groups": {nil, 0},
	} {
		if got := cgroupMemory(tree(t, c.files)); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestCPUQuotaIsTheLowestUpToTheRoot(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  float64
	}{
		"version 2, in a container": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "150000 100000\n",
		}, 1.5},
		"version 2, on the slice": {map[string]string{
			"proc/self/cgroup":                        "0::/a.slice/f.service\n",
			"sys/fs/cgroup/a.slice/f.service/cpu.max": "max 100000\n",
			"sys/fs/cgroup/a.slice/cpu.max":           "25000 50000\n",
		}, 0.5},
		"version 1": {map[string]string{
			"proc/self/cgroup":                       "3:cpuset:/other\n2:cpu,cpuacct:/n1\n0::/\n",
			"sys/fs/cgroup/cpu/n1/cpu.cfs_quota_us":  "10000\n",
			"sys/fs/cgroup/cpu/n1/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":     "-1\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us":    "100000\n",
		}, 0.1},
		"no quota":   {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "max 100000\n"}, 0},
		"no period":  {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "1000 0\n"}, 0},
		"no cgroups": {nil, 0},
	} {
		if got := cgroupCores(tree(t, c.files)); got != c.want {
			t.Errorf("%s: %v cores, want %v", name, got, c.want)
		}
	}
}

func TestMachineMemory(t *testing.T) {
	root := tree(t, map[string]string{"proc/meminfo": "MemTotal:       16303204 kB\nMemFree: 1 kB\n"})
	if got := machineMemory(root); got != 16303204<<10 {
		t.Errorf("the machine has %d bytes", got)
	}
}

func TestLiveMemoryLeavesOutGarbage(t *testing.T) {
	const size = 64 << 20
	block := make([]byte, size)
	runtime.GC()
	held := LiveMemory()
	runtime.KeepAlive(block)
	runtime.GC()
	if freed := LiveMemory(); held < size || held-freed < size/2 {
		t.Errorf("%d bytes are live with a block of %d, and %d without it", held, size, freed)
	}
}
