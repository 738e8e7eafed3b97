package fault

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

// The faults of this file change the files of a node while it is down. Nothing tells the
// node, and no operator helps it.

// maxExtraDowntime is the longest time that a node stays down after all nodes were stopped. It is meant to
// outlast a broker session, so that the others recover without that node.
const maxExtraDowntime = 6 * time.Second

// corruptionIsTolerated reports whether the cluster promises to survive corruption of the target's files. It
// does if no node is being kept down, and the target is running at a feature level that can repair a node
// from its peers.
func (f *occurrence) corruptionIsTolerated() bool {
	anyHeldDown := slices.ContainsFunc(f.cluster.Machines, func(m *cluster.Machine) bool { return m.HeldDown })
	return !anyHeldDown && f.target.Node != nil
}

// rollBack copies a data directory, and later puts the copy or one file of it back. A single file is drawn
// from those that have been changed or removed since the copy.
func rollBack(f *occurrence) {
	if !f.corruptionIsTolerated() {
		return
	}
	if f.rng.IntN(3) == 0 { // a copy of a stopped node rather than a volume snapshot
		f.target.Kill()
	}
	earlier := f.disk().Contents()
	delay := f.duration(kernel.Skewed(f.rng, 50*time.Millisecond, 4*time.Second))
	f.after(delay, func() {
		f.changeFiles(func(files simdisk.Contents) string { return restoreEarlier(f.rng, files, earlier) })
	})
}

// restoreEarlier replaces all files, or one, with the earlier contents. It describes what it did, or returns "".
func restoreEarlier(rng *rand.Rand, files, earlier simdisk.Contents) string {
	if rng.IntN(2) == 0 {
		clear(files)
		maps.Copy(files, earlier)
		return "directory rolled back"
	}
	hasChanged := func(name string) bool { return files[name] == nil || !bytes.Equal(files[name], earlier[name]) }
	name := pickFile(rng, earlier, hasChanged)
	if name == "" {
		return ""
	}
	// The journal is a directory, or a file that points to its volume. One replaces the other.
	maps.DeleteFunc(files, func(other string, data []byte) bool {
		return strings.HasPrefix(other, name+"/") || data != nil && strings.HasPrefix(name, other+"/")
	})
	files[name] = earlier[name]
	return name + " rolled back"
}

// corruptFile truncates, empties, removes or corrupts one file, or removes its directory. It may also empty a journal volume.
func corruptFile(f *occurrence) {
	if !f.corruptionIsTolerated() {
		return
	}
	f.changeFiles(func(files simdisk.Contents) string {
		name := pickFile(f.rng, files, func(name string) bool { return len(files[name]) > 0 })
		if name == "" {
			return ""
		}
		if f.hitsJournalVolume() && f.rng.IntN(3) == 0 {
			clear(files)
			return "journal volume emptied"
		}
		data := files[name]
		pos := pickPosition(f.rng, data)
		switch f.rng.IntN(8) {
		case 0:
			if dir := path.Dir(name); dir != "." && f.rng.IntN(3) == 0 {
				maps.DeleteFunc(files, func(name string, _ []byte) bool { return name == dir || strings.HasPrefix(name, dir+"/") })
				return dir + " removed"
			}
			delete(files, name)
			return name + " removed"
		case 1:
			files[name] = data[:0]
			return name + " emptied"
		case 2, 3:
			files[name] = data[:pos]
			return name + " cut"
		case 4:
			files[name] = data[:pos-pos%simdisk.SectorSize]
			return name + " cut at a sector"
		case 5:
			clear(data[pos-pos%simdisk.SectorSize:])
			return name + " zeroed from a sector"
		}
		data[pos] ^= byte(1 + f.rng.IntN(255))
		// The checker must know the file, because no checksum covers a batch's base offset.
		f.cluster.Check.FileChanged(f.target.Index, name)
		return name + " changed"
	})
}

// pickFile draws a kind of file and then a suitable file of that kind, or returns "". A kind is a top-level
// directory together with an extension. Without kinds, the many segments would crowd out the few journals.
// Directories, whose contents are nil, are skipped.
func pickFile(rng *rand.Rand, files simdisk.Contents, suitable func(name string) bool) string {
	byKind := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if files[name] != nil && suitable(name) {
			dir, _, _ := strings.Cut(name, "/")
			fileKind := dir + path.Ext(name)
			byKind[fileKind] = append(byKind[fileKind], name)
		}
	}
	if len(byKind) == 0 {
		return ""
	}
	kinds := slices.Sorted(maps.Keys(byKind))
	names := byKind[kinds[rng.IntN(len(kinds))]]
	return names[rng.IntN(len(names))]
}

// pickPosition draws a position before the preallocated zeros, often in the last writes.
func pickPosition(rng *rand.Rand, data []byte) int {
	written := max(1, len(bytes.TrimRight(data, "\x00")))
	if rng.IntN(2) == 0 {
		return written - 1 - rng.IntN(min(written, 2*simdisk.SectorSize))
	}
	return rng.IntN(written)
}

// changeFiles stops the target, and half the time all nodes, which then return in any
// order. change edits the target's files and describes what it did, or returns "".
func (f *occurrence) changeFiles(change func(simdisk.Contents) string) {
	c := f.cluster
	// With a minimum ISR of 1, records survive only while another in-sync replica keeps running.
	othersMustRun := c.Config.MinISR == 1
	if othersMustRun && f.target.HoldsLastCopy() {
		return
	}
	stop := (*cluster.Machine).Kill
	if f.rng.IntN(3) == 0 {
		stop = (*cluster.Machine).PowerOff
	}
	if f.rng.IntN(2) == 0 && !othersMustRun {
		c.Count("files changed while all nodes were down")
		for _, m := range c.Machines {
			if f.rng.IntN(2) == 0 {
				m.MinDowntime = kernel.Skewed(f.rng, 100*time.Millisecond, maxExtraDowntime)
			}
			stop(m)
		}
	}
	stop(f.target)
	files := f.disk().Contents()
	description := change(files)
	if description != "" {
		f.count()
		c.Kernel.Trace.Line("fault", f.target.Name+": "+description)
		if f.hitsJournalVolume() {
			f.target.ReplaceJournalFiles(files)
		} else {
			f.target.ReplaceFiles(f.dir(), files)
		}
		if f.target.JournalVolume != nil && f.rng.IntN(2) == 0 {
			c.Count("late-mount of changed files")
			f.target.MountsLate = true
		}
	}
	c.MarkDisturbed(0) // tells the checkers that the cluster was disturbed just now
}
