// Package cgroup reads the memory limit of the process from Linux control
// groups, version 1 or 2.
package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// unlimited is below the value, near 2^63, with which version 1 reports no limit.
const unlimited = 1 << 62

// MemoryLimit returns the lowest memory limit, in bytes, of the process's cgroup
// and its visible ancestors. It returns 0 if there is no limit or the system has
// no cgroups. root is the root of the file system.
func MemoryLimit(root fs.FS) (int64, error) {
	groups, err := readOptional(root, "/proc/self/cgroup")
	if err != nil {
		return 0, err
	}
	mounts, err := readOptional(root, "/proc/self/mountinfo")
	if err != nil {
		return 0, err
	}
	lowest := uint64(unlimited)
	for _, name := range limitFiles(groups, mounts) {
		text, err := readOptional(root, name)
		if err != nil {
			return 0, err
		}
		if text == "" || text == "max" {
			continue
		}
		limit, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		lowest = min(lowest, limit)
	}
	if lowest == unlimited {
		return 0, nil
	}
	return int64(lowest), nil
}

// limitFiles lists the files that may limit the process, given the contents of
// /proc/self/cgroup and /proc/self/mountinfo.
func limitFiles(groups, mounts string) (names []string) {
	group, v1 := memoryGroup(groups)
	if !path.IsAbs(group) || path.Clean(group) != group {
		return nil // no cgroup, or one outside the process's cgroup namespace
	}
	files := []string{"memory.max", "memory.high"}
	if v1 {
		files = []string{"memory.limit_in_bytes"}
	}
	for line := range strings.Lines(mounts) {
		subtree, mountPoint, ok := memoryMount(line, v1)
		// A container often has only its own subtree mounted.
		relative, visible := strings.CutPrefix(group+"/", strings.TrimSuffix(subtree, "/")+"/")
		if !ok || !visible {
			continue
		}
		// relative is the process's cgroup relative to the mount point. The limits of its ancestors apply too.
		for dir := path.Join("/", relative); ; dir = path.Dir(dir) {
			for _, file := range files {
				names = append(names, path.Join(mountPoint, dir, file))
			}
			if dir == "/" {
				break
			}
		}
	}
	return names
}

// memoryGroup finds the cgroup that controls memory in lines of the form
// id:controllers:path. On a hybrid system a version 1 controller takes precedence.
func memoryGroup(groups string) (group string, v1 bool) {
	for line := range strings.SplitSeq(groups, "\n") {
		fields := strings.SplitN(line, ":", 3)
		if len(fields) < 3 {
			continue
		}
		switch {
		case listsMemory(fields[1]):
			return fields[2], true
		case fields[0] == "0":
			group = fields[2]
		}
	}
	return group, false
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// memoryMount parses a line of mountinfo (see proc(5)) and reports whether it mounts the memory controller
// of the given version. subtree is the cgroup that appears at mountPoint.
func memoryMount(line string, v1 bool) (subtree, mountPoint string, ok bool) {
	// The fourth and fifth fields are the mount's root and its mount point. After " - " come the file system
	// type, the source and the options, which in version 1 name the controllers.
	before, after, _ := strings.Cut(line, " - ")
	mount, super := strings.Fields(before), strings.Fields(after)
	if len(mount) < 5 || len(super) < 2 {
		return "", "", false
	}
	ok = super[0] == "cgroup2"
	if v1 {
		ok = super[0] == "cgroup" && listsMemory(super[len(super)-1])
	}
	return mountEscapes.Replace(mount[3]), mountEscapes.Replace(mount[4]), ok
}

func listsMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// readOptional returns the trimmed contents of a file, or "" if it does not exist.
func readOptional(root fs.FS, name string) (string, error) {
	data, err := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(data)), err
}
