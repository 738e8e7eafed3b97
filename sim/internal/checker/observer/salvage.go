package observer

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	checkSalvageCompletes = "a salvage completes"
	checkSalvageServes    = "a salvage serves every record that it does not list"
	checkSalvageLists     = "a salvage lists no intact record"

	maxSalvagePowerCuts = 3
)

// salvageChecker checks `pawl recover logs`, the offline command that rebuilds a corrupt data directory from the
// batches that are still intact. That is called a salvage. The command first makes a plan, which lists the
// lost offsets of each log, and then applies it. The checker works in runs whose partitions have one
// replica:
//
//   - During the run it copies the data directory on which one random restart begins (Starting).
//   - Afterwards it reads the logs of that copy. They are the expected records, since the run has checked
//     that recovery finds every acknowledged one.
//   - It corrupts the copy (makeCorruptCopy), and salvages it with power cuts (salvageWithPowerCuts).
//   - Every expected batch must then be in its log, or be both corrupt and listed in the plan (compare).
type salvageChecker struct {
	base
	rng             *rand.Rand
	candidateStarts int              // restarts so far that could have been sampled
	files           simdisk.Contents // the data directory of the sampled restart
	nodeConfig      broker.Config    // its configuration
	objects         *simstore.Store  // a copy of the object store at that time, or nil
}

func newSalvageChecker(b base) *salvageChecker {
	return &salvageChecker{base: b, rng: b.Kernel.Stream("salvage")}
}

// Starting samples the data directory of one restart, each with equal probability (reservoir
// sampling). It skips first starts, replicated clusters, old releases and disks that faults have
// corrupted.
func (c *salvageChecker) Starting(m *cluster.Machine, cfg *broker.Config) {
	replicated := len(c.Machines) > 1 && c.Config.Replication > 1
	if replicated || m.Generation == 1 || m.Corrupted || c.Check.WasAltered(m.Index) {
		return
	}
	c.candidateStarts++
	if c.rng.IntN(c.candidateStarts) == 0 {
		c.files = m.Contents(0)
		c.nodeConfig = *cfg
		c.objects = copyStore(c.Objects)
	}
}

// Finish corrupts and salvages the sampled directory, and compares its logs with the original ones. In a
// run with a single node, that node must also start on the result.
func (c *salvageChecker) Finish(*history.History) {
	if len(c.files) == 0 { // no start was sampled, or one on a replaced disk
		return
	}
	segments := map[string]int64{}
	want, err := readLogs(simdisk.New().Restore(c.files), segments)
	if err != nil {
		return // a failed sync has left the copy corrupt
	}
	corrupt := makeCorruptCopy(c.files, c.rng)
	corrupt.segments = segments
	plan, disk, err := c.salvageWithPowerCuts(corrupt.disk)
	var got map[storage.LogID][]record.Batch
	if err == nil {
		got, err = readLogs(disk, map[string]int64{})
	}
	if err == nil && len(c.Machines) == 1 {
		err = serveSalvaged(disk.Kill(), c.objects, c.nodeConfig, c.Clocks.Now(), plan)
	}
	if err != nil {
		c.Check.Violate(checkSalvageCompletes, "after %s: %v", corrupt, err)
		return
	}
	c.Count("salvage")

	// Corruption at the end of the journal looks like a torn write, which recovery drops without a report. If
	// the plan names no cause after corruption of a journal, records may thus be missing legitimately.
	if corrupt.journalCorrupt && plan.Cause == nil {
		return
	}
	for i := range plan.Logs {
		l := &plan.Logs[i]
		c.compare(l, want[l.ID], got[l.ID], corrupt)
		delete(want, l.ID)
	}
	maps.DeleteFunc(want, func(_ storage.LogID, batches []record.Batch) bool { return len(batches) == 0 })
	if len(want) > 0 && !plan.LogsMayBeMissing {
		c.Check.Violate(checkSalvageServes, "after %s: %d logs are gone", corrupt, len(want))
	}
}

// salvageWithPowerCuts acts as an operator who repeats the command until it succeeds. It returns the plan
// that was committed and the resulting disk. After a power cut, PlanSalvage returns either a new plan, or
// one marked Interrupted, which completes the committed one and lists no logs.
func (c *salvageChecker) salvageWithPowerCuts(disk *simdisk.Disk) (committed *storage.Salvage, _ *simdisk.Disk, _ error) {
	for cuts := c.rng.IntN(maxSalvagePowerCuts + 1); ; cuts-- {
		plan, err := storage.PlanSalvage(disk, storage.DefaultConfig(), nil)
		if err != nil {
			return nil, nil, err
		}
		// Each salvage moves the files that it replaces to a new directory, Dir. Another name means that
		// the previous attempt has completed.
		if committed != nil && plan.Dir != committed.Dir {
			return committed, disk, nil // only the last sync was interrupted
		}
		if !plan.Interrupted {
			committed = plan
		}
		if cuts > 0 {
			// Cut the power at a random disk call. The range grows with the number of files, as the work
			// does.
			calls := c.rng.Int64N(int64(60 + 10*len(c.files)))
			disk.CutPowerAt(calls, c.rng.Uint64())
		}
		err = plan.Apply(storage.SalvageOptions{Accept: func(*storage.SalvagedLog) bool { return true }})
		// Reboot even after a success, since its result must be durable. Repeat only after a power cut.
		disk = disk.Crash(c.rng)
		if !errors.Is(err, simdisk.ErrCrashed) {
			return committed, disk, err
		}
		c.Count("salvage: power cut")
	}
}

// compare checks one log's batches after the salvage (got) against those before the corruption (want). planned
// is the log's entry in the plan. A batch that is missing must not be intact in the corrupt files, and the
// plan must list its offset as lost, or place it beyond a start or end that it calls unknown.
func (c *salvageChecker) compare(planned *storage.SalvagedLog, want, got []record.Batch, corrupt *corruptCopy) {
	// If the log was compacted, the salvage may keep either a segment or the one that replaced it, so
	// batches need not be identical.
	outputs := c.compactionOutputs(planned.ID)
	compacted := len(outputs) > 0
	// A compaction's output is unused until it replaces its inputs in the log. Without the checkpoint, the salvage
	// cannot know that this has yet to happen, so it may serve that output's batches.
	isInUnusedOutput := func(served record.Batch) bool {
		return served != nil && slices.ContainsFunc(outputs, func(name string) bool {
			return corrupt.segments[name] == 0 && bytes.Contains(c.files[name], served)
		})
	}
	if len(planned.Lost) > 0 {
		c.Count("salvage: offsets lost")
	}
	for _, b := range want {
		offset := b.LastOffset()
		var served record.Batch
		i := sort.Search(len(got), func(i int) bool { return got[i].LastOffset() >= offset })
		if i < len(got) && got[i].BaseOffset() <= offset {
			served = got[i]
		}
		listed := slices.ContainsFunc(planned.Lost, func(r storage.OffsetRange) bool { return r.From <= offset && offset < r.To })
		survived := served != nil && (served.CRC() == b.CRC() || compacted && served.Count() >= b.Count())
		reported := listed || planned.EndUnknown && offset >= planned.End || planned.StartUnknown && offset < planned.Start
		switch {
		case b.Count() == 0 || survived: // no record is missing
		case !listed && isInUnusedOutput(served):
		case corrupt.hasIntact(planned.ID, b):
			c.Check.Violate(checkSalvageLists, "after %s: log %s, offset %d; lost %v of [%d, %d)",
				corrupt, planned.ID, offset, planned.Lost, planned.Start, planned.End)
		case reported: // the batch is corrupt, and the plan admits its loss
		case compacted && served != nil: // compaction explains the difference
		default:
			c.Check.Violate(checkSalvageServes, "after %s: log %s, offset %d; lost %v of [%d, %d)",
				corrupt, planned.ID, offset, planned.Lost, planned.Start, planned.End)
		}
	}
}

// compactionOutputs returns the sampled files of a log that compaction has written. The third part of a segment's
// file name is its generation, which is at least 1<<31 for those.
func (c *salvageChecker) compactionOutputs(id storage.LogID) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.files)), func(name string) bool {
		parts := strings.Split(name, ".")
		return parts[0] != "logs/"+id.String() || len(parts[2]) < len("2147483648")
	})
}

// readLogs opens a store and reads every log. It adds the sizes of their segments to a map, by file name.
func readLogs(disk *simdisk.Disk, segments map[string]int64) (map[storage.LogID][]record.Batch, error) {
	_, recovered, err := storage.Open(disk, storage.DefaultConfig())
	if err != nil {
		return nil, err
	}
	logs := map[storage.LogID][]record.Batch{}
	for _, l := range recovered.Logs {
		// A salvaged log may still report its corruption. That is no error once the operator has accepted the
		// loss.
		if mark, _ := l.SalvageMark(); l.Corruption != nil && !mark.Accepted {
			return nil, l.Corruption
		}
		names := l.View.Files()
		for i, segment := range slices.Collect(l.View.Segments()) {
			segments[names[i]] = segment.Bytes
		}
		for offset := l.View.Start(); offset < l.View.End(); {
			region, err := l.View.Read(offset, l.View.End(), 1)
			if err != nil {
				return nil, err
			}
			b := make(record.Batch, region.Len)
			if _, err := region.File.ReadAt(b, region.Pos); err != nil {
				return nil, err
			}
			logs[l.ID] = append(logs[l.ID], b)
			offset = b.NextOffset()
		}
	}
	return logs, nil
}

// A corruptCopy is a data directory in which one or two files were corrupted.
type corruptCopy struct {
	disk    *simdisk.Disk
	files   simdisk.Contents // as far as they can be read
	changes []string
	// segments has the sizes of the logs' segments before the corruption. hasIntact ignores all other bytes, which may
	// be outdated: the input of a finished compaction, or what a split has left beyond the end of a segment.
	segments       map[string]int64
	journalCorrupt bool // one of the files is a journal
}

func (d *corruptCopy) String() string { return strings.Join(d.changes, " and ") }

// makeCorruptCopy returns a copy of a directory with one or two random changes. Each picks a non-empty file
// outside the quorum's directory, and a position before the file's trailing zeros. Kinds of file and of
// corruption that are listed several times are more likely.
func makeCorruptCopy(original simdisk.Contents, rng *rand.Rand) *corruptCopy {
	d := &corruptCopy{files: maps.Clone(original)}
	var sectorBreakers []func()
	for range 1 + rng.IntN(2) {
		suffix := []string{"checkpoint", "clean", ".journal", ".journal", ".log", ".log", ".log", ".index", "checkpoint.base"}[rng.IntN(9)]
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(d.files)), func(name string) bool {
			return !strings.HasSuffix(name, suffix) || strings.HasPrefix(name, "quorum/") || len(d.files[name]) == 0
		})
		if len(names) == 0 {
			continue
		}
		name := names[rng.IntN(len(names))]
		data := slices.Clone(d.files[name])
		pos := rng.IntN(max(1, len(bytes.TrimRight(data, "\x00"))))
		sectorStart := pos - pos%simdisk.SectorSize
		sector := data[sectorStart:min(len(data), sectorStart+simdisk.SectorSize)]
		how := []string{"removed", "cut", "changed", "changed", "zeroed", "unreadable"}[rng.IntN(6)]
		d.files[name] = data
		switch how {
		case "removed":
			delete(d.files, name)
		case "cut":
			d.files[name] = data[:pos]
		case "changed":
			data[pos] ^= byte(1 + rng.IntN(255))
		case "zeroed":
			clear(sector)
		case "unreadable":
			// Invert the original bytes, so that hasIntact finds no batch in this sector, even if it is picked twice.
			for i := range sector {
				sector[i] = ^original[name][sectorStart+i]
			}
			sectorBreakers = append(sectorBreakers, func() { d.disk.BreakSector(name, int64(pos)) })
		}
		d.changes = append(d.changes, fmt.Sprintf("%s %s at %d", name, how, pos))
		d.journalCorrupt = d.journalCorrupt || suffix == ".journal"
	}
	d.disk = simdisk.New().Restore(d.files)
	for _, breakSector := range sectorBreakers {
		breakSector()
	}
	return d
}

// hasIntact reports whether a segment of the log still has the batch.
func (d *corruptCopy) hasIntact(id storage.LogID, b record.Batch) bool {
	for name, data := range d.files { //pawl:unordered whether there is one
		data = data[:min(int64(len(data)), d.segments[name])]
		if strings.HasPrefix(name, "logs/"+id.String()+".") && bytes.Contains(data, b) {
			return true
		}
	}
	return false
}
