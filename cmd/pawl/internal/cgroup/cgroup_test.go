package cgroup

import (
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	mountV2 = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	mountV1 = "35 30 0:31 / /cpu rw - cgroup cgroup rw,cpu\n36 30 0:32 / /mem rw - cgroup cgroup rw,memory\n"
	subtree = `36 30 0:32 /docker/a\134x2db /mem ro master:9 - cgroup cgroup rw,blkio,memory`
)

// system builds a root file system; each of files is name=contents.
func system(groups, mounts string, files ...string) fstest.MapFS {
	root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
	for _, file := range files {
		name, contents, _ := strings.Cut(file, "=")
		root[name] = &fstest.MapFile{Data: []byte(contents + "\n")}
	}
	return root
}

func TestMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		name string
		root fstest.MapFS
		want int64
	}{
		{"no cgroups", fstest.MapFS{}, 0},
		{"v2 container", system("0::/\n", mountV2, "cg/memory.max=100", "cg/memory.high=max"), 100},
		{"v2 unlimited", system("0::/a\n", mountV2, "cg/a/memory.max=max", "cg/b/memory.max=1"), 0},
		{"v2 memory.high", system("0::/a\n", mountV2, "cg/a/memory.max=100", "cg/a/memory.high=90"), 90},
		{"v2 lower ancestor", system("0::/a/b:c\n", mountV2, "cg/a/b:c/memory.max=100", "cg/a/memory.max=50"), 50},
		{"v2 outside the namespace", system("0::/../a\n", mountV2, "cg/memory.max=100"), 0},
		{"v1 unlimited", system("4:memory:/\n", mountV1, "mem/memory.limit_in_bytes=9223372036854771712"), 0},
		{"v1 container", system(`4:blkio,memory:/docker/a\x2db`, subtree, "mem/memory.limit_in_bytes=100"), 100},
		{"v1 other subtree", system(`4:memory:/docker/a\x2dbc`, subtree, "mem/memory.limit_in_bytes=100"), 0},
		{"hybrid", system("0::/\n5:cpu:/b\n4:memory:/a\n", mountV2+mountV1, "mem/a/memory.limit_in_bytes=100", "cpu/memory.limit_in_bytes=1"), 100},
	} {
		if got, err := MemoryLimit(c.root); got != c.want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", c.name, got, err, c.want)
		}
	}
}

func TestMalformedLimitNamesTheFile(t *testing.T) {
	if _, err := MemoryLimit(system("0::/", mountV2, "cg/memory.max=lots")); err == nil || !strings.Contains(err.Error(), "/cg/memory.max") {
		t.Errorf("got %v", err)
	}
}

func FuzzMemoryLimit(f *testing.F) {
	f.Add("0::/a/b\n", mountV2, "100")
	f.Add(`4:memory:/docker/a\x2db`, mountV1+subtree, "max")
	f.Fuzz(func(t *testing.T, groups, mounts, limit string) {
		got, err := MemoryLimit(system(groups, mounts, "cg/memory.max="+limit, "mem/memory.limit_in_bytes="+limit))
		if got != 0 && (got < 0 || err != nil || !strings.Contains(limit, strconv.FormatInt(got, 10))) {
			t.Errorf("got %d, %v from a file that holds %q", got, err, limit)
		}
	})
}
