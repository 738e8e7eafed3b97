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

// salvage checks `pawl recover logs`, the offline command that rebuilds a corrupt data directory from the
// batches that are still intact. That is called a salvage. The command first makes a plan, which lists the
// lost offsets of each log, and then applies it. The checker works in runs whose partitions have one
// replica:
//
//   - During the run it copies the data directory on which one random restart begins (Starting).
//   - Afterwards it reads the logs of that copy. They are the expected records, since the run has checked
//     that recovery finds every acknowledged one.
//   - It damages the copy (damageCopy), and salvages it with power cuts (salvageWithPowerCuts).
//   - Every expected batch must then be in its log, or be both damaged and listed in the plan (compare).
type salvage struct {
	base
	rng    *rand.Rand
	starts int              // restarts so far that could have been sampled
	files  simdisk.Contents // the data directory of the sampled restart
	node   broker.Config    // its configuration
}

func newSalvage(b base) *salvage { return &salvage{base: b, rng: b.Kernel.Stream("salvage")} }

// Starting samples the data directory of one restart, each with equal probability (reservoir
// sampling). It skips first starts, replicated clusters, old releases and disks that faults have
// damaged.
func (c *salvage) Starting(m *cluster.Machine, cfg *broker.Config) {
	if len(c.Machines) > 1 && c.Config.Replication > 1 || m.Generation == 1 || m.Corrupted || m.OldRelease || c.Check.WasAltered(m.Index) {
		return
	}
	if c.starts++; c.rng.IntN(c.starts) == 0 {
		c.files, c.node = m.Disk.Contents(), *cfg
	}
}

// Finish damages and salvages the sampled directory, and compares its logs with the undamaged ones. In a
// run with a single node, that node must also start on the result.
func (c *salvage) Finish(*history.History) {
	if c.files == nil {
		return
	}
	segments := map[string]bool{}
	want, err := readLogs(simdisk.New().Restore(c.files), segments)
	if err != nil {
		return // a failed sync has left the copy corrupt
	}
	damaged := damageCopy(c.files, c.rng)
	damaged.segments = segments
	plan, disk, err := c.salvageWithPowerCuts(damaged.disk)
	var got map[storage.LogID][]record.Batch
	if err == nil {
		got, err = readLogs(disk, map[string]bool{})
	}
	if err == nil && len(c.Machines) == 1 {
		err = serveSalvaged(disk.Kill(), c.node, c.Clocks.Now(), plan)
	}
	if err != nil {
		c.Check.Violate(checkSalvageCompletes, "after %s: %v", damaged, err)
		return
	}
	c.Count("salvage")
	// Damage at the end of the journal looks like a torn write, which recovery drops without a report. If
	// the plan names no cause after damage to a journal, records may thus be missing legitimately.
	if damaged.journal && plan.Cause == nil {
		return
	}
	for i := range plan.Logs {
		l := &plan.Logs[i]
		c.compare(l, want[l.ID], got[l.ID], damaged)
		delete(want, l.ID)
	}
	maps.DeleteFunc(want, func(_ storage.LogID, batches []record.Batch) bool { return len(batches) == 0 })
	if len(want) > 0 && !plan.LogsMayBeMissing {
		c.Check.Violate(checkSalvageServes, "after %s: %d logs are gone", damaged, len(want))
	}
}

// salvageWithPowerCuts acts as an operator who repeats the command until it succeeds. It returns the plan
// that was committed and the resulting disk. After a power cut, PlanSalvage returns either a new plan, or
// one marked Interrupted, which completes the committed one and lists no logs.
func (c *salvage) salvageWithPowerCuts(disk *simdisk.Disk) (committed *storage.Salvage, _ *simdisk.Disk, _ error) {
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
			disk.SetFuse(c.rng.Int64N(int64(60+10*len(c.files))), c.rng.Uint64())
		}
		err = plan.Apply(storage.SalvageOptions{Accept: func(*storage.SalvagedLog) bool { return true }})
		// Reboot even after a success, since its result must be durable. Repeat only after a power cut.
		if disk = disk.Crash(c.rng); !errors.Is(err, simdisk.ErrCrashed) {
			return committed, disk, err
		}
		c.Count("salvage: power cut")
	}
}

// compare checks one log's batches after the salvage (got) against those before the damage (want). l is
// the log's entry in the plan. A batch that is missing must not be intact in the damaged files, and the
// plan must list its offset as lost, or place it beyond a start or end that it calls unknown.
func (c *salvage) compare(l *storage.SalvagedLog, want, got []record.Batch, damaged *damagedCopy) {
	// If the log was compacted, the salvage may keep either a segment or the one that replaced it, so
	// batches need not be identical. The third part of a segment's file name is its generation, which is at
	// least 1<<31 for the output of compaction.
	compacted := slices.ContainsFunc(slices.Sorted(maps.Keys(c.files)), func(name string) bool {
		parts := strings.Split(name, ".")
		return parts[0] == "logs/"+l.ID.String() && len(parts[2]) >= len("2147483648")
	})
	if len(l.Lost) > 0 {
		c.Count("salvage: offsets lost")
	}
	for _, b := range want {
		at := b.LastOffset()
		var served record.Batch
		if i := sort.Search(len(got), func(i int) bool { return got[i].LastOffset() >= at }); i < len(got) && got[i].BaseOffset() <= at {
			served = got[i]
		}
		listed := slices.ContainsFunc(l.Lost, func(r storage.OffsetRange) bool { return r.From <= at && at < r.To })
		switch {
		case b.Count() == 0, served != nil && (served.CRC() == b.CRC() || compacted && served.Count() >= b.Count()): // the batch is empty or survived
		case damaged.hasIntact(l.ID, b):
			c.Check.Violate(checkSalvageLists, "after %s: log %s, offset %d; lost %v of [%d, %d)", damaged, l.ID, at, l.Lost, l.Start, l.End)
		case listed, l.EndUnknown && at >= l.End, l.StartUnknown && at < l.Start, compacted && served != nil: // the loss was reported, or compaction explains it
		default:
			c.Check.Violate(checkSalvageServes, "after %s: log %s, offset %d; lost %v of [%d, %d)", damaged, l.ID, at, l.Lost, l.Start, l.End)
		}
	}
}

// readLogs opens a store and reads every log. It adds the names of their segments to a set.
func readLogs(disk *simdisk.Disk, segments map[string]bool) (map[storage.LogID][]record.Batch, error) {
	_, recovered, err := storage.Open(disk, storage.DefaultConfig())
	if err != nil {
		return nil, err
	}
	logs := map[storage.LogID][]record.Batch{}
	for _, l := range recovered.Logs {
		// A salvaged log may still report its damage. That is no error once the operator has accepted the
		// loss.
		if mark, _ := l.SalvageMark(); l.Damage != nil && !mark.Accepted {
			return nil, l.Damage
		}
		for _, name := range l.View.Files() {
			segments[name] = true
		}
		for at := l.View.Start(); at < l.View.End(); {
			region, err := l.View.Read(at, l.View.End(), 1)
			if err != nil {
				return nil, err
			}
			b := make(record.Batch, region.Len)
			if _, err := region.File.ReadAt(b, region.Pos); err != nil {
				return nil, err
			}
			logs[l.ID], at = append(logs[l.ID], b), b.NextOffset()
		}
	}
	return logs, nil
}

// A damagedCopy is a data directory in which one or two files were damaged.
type damagedCopy struct {
	disk    *simdisk.Disk
	files   simdisk.Contents // as far as they can be read
	changes []string
	// segments names the files that belonged to the logs before the damage. hasIntact ignores the others,
	// such as the input of a finished compaction, because their batches may be outdated.
	segments map[string]bool
	journal  bool // a journal file was damaged
}

func (d *damagedCopy) String() string { return strings.Join(d.changes, " and ") }

// damageCopy returns a copy of a directory with one or two random changes. Each picks a non-empty file
// outside the quorum's directory, and a position before the file's trailing zeros. Kinds of file and of
// damage that are listed several times are more likely.
func damageCopy(original simdisk.Contents, rng *rand.Rand) *damagedCopy {
	d := &damagedCopy{files: maps.Clone(original)}
	var unreadable []func()
	for range 1 + rng.IntN(2) {
		kind := []string{"checkpoint", "clean", ".journal", ".journal", ".log", ".log", ".log", ".index"}[rng.IntN(8)]
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(d.files)), func(name string) bool {
			return !strings.HasSuffix(name, kind) || strings.HasPrefix(name, "quorum/") || len(d.files[name]) == 0
		})
		if len(names) == 0 {
			continue
		}
		name := names[rng.IntN(len(names))]
		data := slices.Clone(d.files[name])
		pos := rng.IntN(max(1, len(bytes.TrimRight(data, "\x00"))))
		sector := data[pos-pos%simdisk.SectorSize:]
		sector = sector[:min(len(sector), simdisk.SectorSize)]
		how := []string{"removed", "cut", "changed", "changed", "zeroed", "unreadable"}[rng.IntN(6)]
		switch d.files[name] = data; how {
		case "removed":
			delete(d.files, name)
		case "cut":
			d.files[name] = data[:pos]
		case "changed":
			data[pos] ^= byte(1 + rng.IntN(255))
		case "zeroed":
			clear(sector)
		case "unreadable":
			// Invert the bytes as well, so that hasIntact does not find a batch in this sector.
			for i := range sector {
				sector[i] = ^sector[i]
			}
			unreadable = append(unreadable, func() { d.disk.BreakSector(name, int64(pos)) })
		}
		d.changes, d.journal = append(d.changes, fmt.Sprintf("%s %s at %d", name, how, pos)), d.journal || kind == ".journal"
	}
	d.disk = simdisk.New().Restore(d.files)
	for _, breakSector := range unreadable {
		breakSector()
	}
	return d
}

// hasIntact reports whether a segment of the log still has the batch.
func (d *damagedCopy) hasIntact(id storage.LogID, b record.Batch) bool {
	for name, data := range d.files { //pawl:unordered whether there is one
		if d.segments[name] && strings.HasPrefix(name, "logs/"+id.String()+".") && bytes.Contains(data, b) {
			return true
		}
	}
	return false
}
