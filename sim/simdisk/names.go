package simdisk

// This file models directory entries. A change is visible at once, but stays pending until its directory
// is synced, and a crash may lose it.

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
)

type opKind uint8

const (
	opLink   opKind = iota // link node as name
	opUnlink               // remove name
	opRename               // move node from fromName to name
)

// dirOp is a directory operation that is not durable yet. It affects the entry name in dir, and node is the
// file or directory that is linked, removed or moved.
type dirOp struct {
	kind     opKind
	dir      *inode
	name     string
	node     *inode
	fromDir  *inode // source directory of an opRename
	fromName string
}

// entry is one name in one directory.
type entry struct {
	dir  *inode
	name string
}

func (o dirOp) target() entry { return entry{o.dir, o.name} }
func (o dirOp) source() entry { return entry{o.fromDir, o.fromName} }

func isRoot(name string) bool { return name == "." || name == "" }

// find returns the inode at a path, or nil.
func (d *Disk) find(name string) *inode {
	n := d.root
	if isRoot(name) {
		return n
	}
	for more := true; more; {
		var part string
		part, name, more = strings.Cut(name, "/")
		if n == nil || !n.isDir {
			return nil
		}
		n = n.entries[part]
	}
	return n
}

// findParent returns a path's parent directory, or nil if it does not exist, and the path's
// last element.
func (d *Disk) findParent(name string) (*inode, string) {
	dir, base := path.Split(name)
	n := d.find(strings.TrimSuffix(dir, "/"))
	if n == nil || !n.isDir {
		return nil, base
	}
	return n, base
}

// applyDirOp applies a directory operation to the running system's view, and queues it for
// the next sync. It also adds the operation to d.sum, the digest of all changes to the disk.
func (d *Disk) applyDirOp(o dirOp) {
	d.pendingDirOps = append(d.pendingDirOps, o)
	d.sum.Word(uint64(o.kind))
	d.sum.String(o.name)
	switch o.kind {
	case opLink:
		o.dir.entries[o.name] = o.node
	case opUnlink:
		delete(o.dir.entries, o.name)
	case opRename:
		delete(o.fromDir.entries, o.fromName)
		o.dir.entries[o.name] = o.node
	}
}

// persist makes the operation durable.
func (o dirOp) persist() {
	switch o.kind {
	case opLink:
		o.dir.durableEntries[o.name] = o.node
	case opUnlink:
		delete(o.dir.durableEntries, o.name)
	case opRename:
		delete(o.fromDir.durableEntries, o.fromName)
		o.dir.durableEntries[o.name] = o.node
	}
}

// syncDirOps makes the pending operations in dir durable, and the earlier operations on the
// same entries.
func (d *Disk) syncDirOps(dir *inode) {
	if len(d.pendingDirOps) == 0 {
		return
	}
	// Go from the newest operation to the oldest. Choose one if it touches dir, or an entry that a later
	// chosen operation touches; needed holds those entries. A rename touches two entries.
	needed := map[entry]bool{}
	chosen := make([]bool, len(d.pendingDirOps))
	for i, op := range slices.Backward(d.pendingDirOps) {
		isRename := op.kind == opRename
		targetNeeded := op.dir == dir || needed[op.target()]
		sourceNeeded := isRename && (op.fromDir == dir || needed[op.source()])
		chosen[i] = targetNeeded || sourceNeeded
		if chosen[i] {
			needed[op.target()] = true
			if isRename {
				needed[op.source()] = true
			}
		}
	}
	rest := d.pendingDirOps[:0]
	for i, op := range d.pendingDirOps {
		if chosen[i] {
			op.persist()
		} else {
			rest = append(rest, op)
		}
	}
	clear(d.pendingDirOps[len(rest):])
	d.pendingDirOps = rest
}

// crashDirOps persists a random prefix of each entry's pending operations, and discards the
// rest.
func (d *Disk) crashDirOps(rng *rand.Rand) {
	// lost holds the entries of which an operation was lost. All their later operations are lost too.
	lost := map[entry]bool{}
	for _, op := range d.pendingDirOps {
		isRename := op.kind == opRename
		keep := rng.IntN(2) == 0
		if lost[op.target()] || isRename && lost[op.source()] {
			keep = false
		}
		if op.kind == opUnlink && op.node.isDir && len(op.node.durableEntries) > 0 {
			keep = false // the removal of one of its entries was lost
		}
		if keep {
			op.persist()
			continue
		}
		lost[op.target()] = true
		if isRename {
			lost[op.source()] = true
		}
	}
	d.pendingDirOps = nil
}

// unlink removes one link to n. Its space is freed when it has no links or handles.
func (d *Disk) unlink(n *inode) {
	if n.isDir {
		return
	}
	n.links--
	d.release(n)
}

// release frees a file's space if it is neither linked nor open.
func (d *Disk) release(n *inode) {
	if n.links == 0 && n.handles == 0 {
		d.used -= int64(len(n.data))
	}
}
