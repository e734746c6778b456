package cgroup

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Reader reads the groups of this process.
type Reader struct {
	root   fs.FS
	mounts []mount
}

// mount is a mounted part of a hierarchy of groups.
type mount struct {
	dir         string   // where it is mounted
	group       string   // the group that dir shows
	controllers []string // nil for version 2
}

// New returns a reader for a root file system, such as os.DirFS("/").
func New(root fs.FS) *Reader {
	r := &Reader{root: root}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	for line := range strings.Lines(r.text("/proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		place, kind := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(kind) < 3 || kind[0] != "cgroup" && kind[0] != "cgroup2" {
			continue
		}
		m := mount{dir: unescape(place[4]), group: unescape(place[3])}
		if kind[0] == "cgroup" {
			m.controllers = strings.Split(kind[2], ",")
		}
		r.mounts = append(r.mounts, m)
	}
	return r
}

// Memory is the memory that the groups allow.
type Memory struct {
	LimitBytes int64
	// FreeBytes is what can still be used. Cached files count as free, since the kernel reclaims them.
	FreeBytes int64
}

// Memory returns the memory of the process's groups, or false if none limits it.
func (r *Reader) Memory() (_ Memory, limited bool) {
	const none = 1 << 62 // version 1 shows a larger number for no limit
	m := Memory{none, none}
	dirs, v1 := r.groups("memory")
	limits := []string{"memory.max", "memory.high"}
	if v1 {
		limits = []string{"memory.limit_in_bytes"}
	}
	for _, dir := range dirs {
		limit := int64(none)
		for _, name := range limits {
			if n, ok := number(r.text(dir, name)); ok {
				limit = min(limit, n)
			}
		}
		if limit == none && !v1 {
			continue // without reading the statistics, which the kernel has to add up
		}
		stat := r.text(dir, "memory.stat")
		if n, ok := number(field(stat, "hierarchical_memory_limit")); ok { // also of ancestors that are hidden
			limit = min(limit, n)
			if limit == none {
				break // no ancestor has a limit either
			}
		}
		if limit == none {
			continue
		}
		usage, cached := "memory.current", []string{"active_file", "inactive_file", "slab_reclaimable"}
		if v1 {
			usage, cached = "memory.usage_in_bytes", []string{"total_active_file", "total_inactive_file"}
		}
		used, _ := number(r.text(dir, usage))
		for _, name := range cached {
			n, _ := number(field(stat, name))
			used -= n
		}
		m = Memory{min(m.LimitBytes, limit), min(m.FreeBytes, max(limit-max(used, 0), 0))}
	}
	return m, m.LimitBytes < none
}

// Processors is the share of the machine's processors that the process may use.
type Processors struct {
	Cores float64 // may be a fraction; 0 = unknown
	// Group is the directory of the group that has the limit.
	Group string
	// Demand is how long that group's threads have run, plus how long its quota has kept them from
	// running. It is negative if unknown.
	Demand time.Duration
}

// Processors returns the processors that the process may use, and whether they are fewer than all.
func (r *Reader) Processors() (_ Processors, limited bool) {
	online := countList(r.text("/sys/devices/system/cpu/online"))
	allowed := min(countList(field(r.text("/proc/self/status"), "Cpus_allowed_list:")), online) // the list may name absent ones
	dirs, v1 := r.groups("cpu")
	level := 0
	p := Processors{Cores: float64(allowed), Demand: -1}
	limited = allowed > 0 && allowed < online
	for i, dir := range dirs {
		var quotaText, periodText string
		if v1 {
			quotaText, periodText = r.text(dir, "cpu.cfs_quota_us"), r.text(dir, "cpu.cfs_period_us")
		} else {
			quotaText, periodText, _ = strings.Cut(r.text(dir, "cpu.max"), " ")
		}
		quota, _ := number(quotaText)
		period, _ := number(periodText)
		if cores := float64(quota) / float64(period); quota > 0 && period > 0 && (p.Cores == 0 || cores <= p.Cores) {
			p.Cores, level, limited = cores, i, true
		}
	}
	if limited && len(dirs) > 0 {
		p.Group, p.Demand = dirs[level], r.demand(dirs, level)
	}
	return p, limited
}

// demand returns [Processors.Demand] of one of the groups of the controller cpu.
func (r *Reader) demand(dirs []string, level int) time.Duration {
	stat := r.text(dirs[level], "cpu.stat")
	if ran, v2 := number(field(stat, "usage_usec")); v2 {
		throttled, _ := number(field(stat, "throttled_usec"))
		return time.Duration(ran+throttled) * time.Microsecond
	}
	// Version 1 counts in another hierarchy, which need not have the same groups.
	if accounts, _ := r.groups("cpuacct"); len(accounts) == len(dirs) {
		if ran, ok := number(r.text(accounts[level], "cpuacct.usage")); ok {
			throttled, _ := number(field(stat, "throttled_time"))
			return time.Duration(ran + throttled)
		}
	}
	return -1
}

// groups returns the directories of the process's group for a controller, and of its visible ancestors,
// from the inside out. A controller belongs to version 2 unless version 1 has it.
func (r *Reader) groups(controller string) (dirs []string, v1 bool) {
	group := ""
	for line := range strings.Lines(r.text("/proc/self/cgroup")) {
		switch f := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3); {
		case len(f) < 3:
		case slices.Contains(strings.Split(f[1], ","), controller):
			group, v1 = f[2], true
		case f[1] == "" && !v1:
			group = f[2]
		}
	}
	for _, m := range r.mounts {
		below, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(m.group, "/")+"/")
		matches := v1 && slices.Contains(m.controllers, controller) || !v1 && m.controllers == nil
		if !matches || !inside || group == "" || slices.Contains(strings.Split(below, "/"), "..") {
			continue
		}
		var found []string
		for below = path.Clean(below); below != "." && below != "/"; below = path.Dir(below) {
			found = append(found, path.Join(m.dir, below))
		}
		if found = append(found, m.dir); len(found) > len(dirs) {
			dirs = found
		}
	}
	return dirs, v1
}

// text returns the content of a file, or "" if it cannot be read.
func (r *Reader) text(elements ...string) string {
	b, _ := fs.ReadFile(r.root, strings.TrimPrefix(path.Join(elements...), "/"))
	return string(b)
}

// field returns the value in the line that has a name and that value, or "".
func field(text, name string) string {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name); ok && strings.IndexAny(rest, " \t") == 0 {
			return rest
		}
	}
	return ""
}

// number parses a number that is not negative. For anything else, such as "max", it returns 0 and false.
func number(text string) (int64, bool) {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || n < 0 {
		return 0, false
	}
	return n, true
}

// countList returns how many processors a list such as "0-3,8" names, or 0 if it is invalid.
func countList(list string) (count int64) {
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, ok := number(from)
		last, alsoOK := number(to)
		if !ok || !alsoOK || last < first {
			return 0
		}
		count += last - first + 1
	}
	return count
}
