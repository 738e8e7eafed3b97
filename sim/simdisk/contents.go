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
		for _, base := range n.sorted() {
			if name, child := path.Join(dir, base), n.entries[base]; child.dir {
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
	after := d.next()
	var directory func(name string) *inode
	directory = func(name string) *inode {
		if name == "." {
			return after.root
		}
		parent, base := directory(path.Dir(name)), path.Base(name)
		if parent.entries[base] == nil {
			parent.entries[base] = newDir()
			parent.durable[base] = parent.entries[base]
		}
		return parent.entries[base]
	}
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c[name] == nil {
			directory(name)
			continue
		}
		file := &inode{links: 1, data: slices.Clone(c[name]), durableSize: int64(len(c[name]))}
		parent, base := directory(path.Dir(name)), path.Base(name)
		parent.entries[base], parent.durable[base] = file, file
	}
	after.used = after.root.bytes()
	after.sum.Word(uint64(after.Image()))
	return after
}
