package cgroup

import (
	"testing"
	"testing/fstest"
	"time"
)

const (
	mountV2 = "30 23 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n"
	mountV1 = "31 23 0:27 /docker/x /cg/cpu\\040all rw - cgroup cgroup rw,cpu,cpuacct\n" +
		"32 23 0:28 /docker/x /cg/memory rw - cgroup cgroup rw,memory\n"
)

// The limits are found in each layout of groups, and the tightest one counts.
func TestLimits(t *testing.T) {
	for name, c := range map[string]struct {
		files  map[string]string
		memory int64 // 0 = unlimited
		free   int64
		cores  float64 // 0 = unlimited
		demand time.Duration
	}{
		"no groups": {},
		"version 2 in a namespace": {map[string]string{
			"proc/self/mountinfo": mountV2, "proc/self/cgroup": "0::/\n",
			"sys/fs/cgroup/memory.max": "1000\n", "sys/fs/cgroup/memory.current": "900\n",
			"sys/fs/cgroup/memory.stat": "file 700\nshmem 200\ninactive_file 300\nactive_file 200\nslab_reclaimable 10\n",
			"sys/fs/cgroup/cpu.max":     "50000 100000\n", "sys/fs/cgroup/cpu.stat": "usage_usec 7\nthrottled_usec 2\n",
		}, 1000, 610, 0.5, 9 * time.Microsecond},
		"version 2, a sibling uses what the parent allows": {map[string]string{
			"proc/self/mountinfo": mountV2, "proc/self/cgroup": "0::/pod/a:b\n",
			"sys/fs/cgroup/pod/a:b/memory.max": "max\n", "sys/fs/cgroup/pod/a:b/memory.high": "500\n", "sys/fs/cgroup/pod/a:b/memory.current": "100\n",
			"sys/fs/cgroup/pod/memory.max": "1000\n", "sys/fs/cgroup/pod/memory.current": "950\n",
			"sys/fs/cgroup/pod/a:b/cpu.max": "300000 100000\n", "sys/fs/cgroup/pod/a:b/cpu.stat": "usage_usec 1\n",
			"sys/fs/cgroup/pod/cpu.max": "200000 100000\n", "sys/fs/cgroup/pod/cpu.stat": "usage_usec 5\n",
		}, 500, 50, 2, 5 * time.Microsecond},
		"version 1 beside 2, with a hidden parent": {map[string]string{
			"proc/self/mountinfo": mountV2 + mountV1, "proc/self/cgroup": "4:memory:/docker/x\n2:cpu,cpuacct:/docker/x\n0::/\n",
			"cg/memory/memory.limit_in_bytes": "9223372036854771712\n", "cg/memory/memory.usage_in_bytes": "700\n",
			"cg/memory/memory.stat":       "inactive_file 1\nhierarchical_memory_limit 800\ntotal_inactive_file 100\n",
			"cg/cpu all/cpu.cfs_quota_us": "150000\n", "cg/cpu all/cpu.cfs_period_us": "100000\n",
			"cg/cpu all/cpuacct.usage": "40\n", "cg/cpu all/cpu.stat": "throttled_time 2\n",
		}, 800, 200, 1.5, 42},
		"version 1 without limits": {files: map[string]string{
			"proc/self/mountinfo": mountV1, "proc/self/cgroup": "4:memory:/docker/x\n2:cpu,cpuacct:/docker/x\n",
			"cg/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"cg/cpu all/cpu.cfs_quota_us":     "-1\n", "cg/cpu all/cpu.cfs_period_us": "100000\n",
		}},
		"fewer processors than the quota": {map[string]string{
			"proc/self/mountinfo": mountV2, "proc/self/cgroup": "0::/\n", "proc/self/status": "Cpus_allowed_list:\t0-1,6\n",
			"sys/fs/cgroup/cpu.max": "400000 100000\n",
		}, 0, 0, 3, -1},
		"a quota beyond the processors that exist": {files: map[string]string{
			"proc/self/mountinfo": mountV2, "proc/self/cgroup": "0::/\n", "proc/self/status": "Cpus_allowed_list:\t0-127\n",
			"sys/fs/cgroup/cpu.max": "1600000 100000\n",
		}},
		"another group is mounted": {files: map[string]string{
			"proc/self/mountinfo": mountV2, "proc/self/cgroup": "0::/../other\n", "sys/fs/cgroup/memory.max": "1000\n",
		}},
		"garbage": {files: map[string]string{
			"proc/self/mountinfo": " - \n" + mountV2, "proc/self/cgroup": "x\n0::/\n", "proc/self/status": "Cpus_allowed_list:\t3-1\n",
			"sys/fs/cgroup/memory.max": "-5\n", "sys/fs/cgroup/cpu.max": "100 0\n",
		}},
	} {
		root := fstest.MapFS{"sys/devices/system/cpu/online": {Data: []byte("0-7\n")}, "proc/self/status": {Data: []byte("Cpus_allowed_list:\t0-7\n")}}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		r := New(root)
		if m, limited := r.Memory(); limited != (c.memory > 0) || limited && m != (Memory{c.memory, c.free}) {
			t.Errorf("%s: memory %+v, limited %v", name, m, limited)
		}
		if p, limited := r.Processors(); limited != (c.cores > 0) || limited && (p.Cores != c.cores || p.Demand != c.demand) {
			t.Errorf("%s: processors %+v, limited %v", name, p, limited)
		}
	}
}
