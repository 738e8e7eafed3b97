package simdisk

import (
	"maps"
	"path"
	"slices"
)

// Contents is a copy of a disk's files by name. A directory has a nil value.
type Contents map[string][]byte

// Contents copies the files as the running system sees them. It does not count as a call.
func (d *Disk) Contents() Contents {
	c := Contents{}
	var walk func(dir string, n *inode)
	walk = func(dir string, n *inode) {
		for _, base := range n.sortedNames() {
			name := path.Join(dir, base)
			if child := n.entries[base]; child.isDir {
				c[name] = nil
				walk(name, child)
			} else {
				c[name] = append([]byte{}, child.data...)
			}
		}
	}
	walk("", d.root)
	return c
}

// Restore returns a disk that replaces d and durably holds a copy of c. Missing directories are created.
// Afterwards, d and its files return only ErrCrashed.
func (d *Disk) Restore(c Contents) *Disk {
	restored := d.successor()
	var mkdirAll func(name string) *inode
	mkdirAll = func(name string) *inode {
		if name == "." {
			return restored.root
		}
		parent, base := mkdirAll(path.Dir(name)), path.Base(name)
		if parent.entries[base] == nil {
			parent.entries[base] = newDir()
			parent.durableEntries[base] = parent.entries[base]
		}
		return parent.entries[base]
	}
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c[name] == nil {
			mkdirAll(name)
			continue
		}
		file := &inode{links: 1, data: slices.Clone(c[name]), durableSize: int64(len(c[name]))}
		parent, base := mkdirAll(path.Dir(name)), path.Base(name)
		parent.entries[base], parent.durableEntries[base] = file, file
	}
	restored.used = restored.root.totalBytes()
	restored.sum.Word(uint64(restored.Image()))
	return restored
}
