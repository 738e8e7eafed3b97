package storage_test

import (
	"bytes"
	"encoding/binary"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/record"
)

// startNode opens the store as a node of a cluster does.
func (s *site) startNode() storage.Recovered {
	s.t.Helper()
	store, recovered, err := storage.OpenOrSalvage(s.mount(dataPath, "/a"), s.cfg)
	must(s.t, err)
	s.store = store
	return recovered
}

func (s *site) requireRestored(recovered storage.Recovered) {
	s.t.Helper()
	for _, l := range recovered.Logs {
		if l.Corruption != nil {
			s.t.Fatalf("log %s is offline: %v", l.ID, l.Corruption)
		}
	}
	s.requireAll(recovered)
}

func TestWrongJournalVolumeIsLeftAloneUntilTheRightOneReturns(t *testing.T) {
	for name, replace := range wrongVolumes {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, 1, "/a")
			right := replace(s)
			wrong := s.disks["/a"].Contents()
			for range 2 {
				for _, l := range s.startNode().Logs {
					if mark, _ := l.SalvageMark(); !mark.AwaitsJournal {
						t.Errorf("log %s does not await its journal: %v", l.ID, l.Corruption)
					}
				}
				must(t, s.store.Close(nil))
				s.kill()
			}
			if !reflect.DeepEqual(wrong, s.replaceVolume(right)) {
				t.Error("the wrong volume has changed")
			}
			s.requireRestored(s.startNode())
			if s.hasJournalFiles(dataPath) {
				t.Error("the journal stays in the data directory")
			}
		})
	}
}

func TestLateJournalVolumeSurvivesCrashes(t *testing.T) {
	for name, isMounted := range map[string]bool{"salvage": false, "restoration": true} {
		t.Run(name, func(t *testing.T) {
			var right simdisk.Contents
			prepare := func(seed uint64) *site {
				s := newSite(t, seed, "/a")
				s.crash()
				right = s.replaceVolume(nil)
				if isMounted {
					s.startNode()
					s.replaceVolume(right)
				}
				return s
			}
			atEveryNthCall(t, 5, prepare, func(s *site) { _, _, _ = storage.OpenOrSalvage(s.mount(dataPath, "/a"), s.cfg) }, func(s *site) {
				if isMounted {
					right = s.replaceVolume(nil)
				}
				if s.rng.IntN(2) == 0 {
					s.startNode() // late once more
				}
				maps.Copy(right, s.disks["/a"].Contents())
				s.replaceVolume(right)
				s.requireRestored(s.startNode())
			})
		})
	}
}

func TestReplacedJournalVolumeIsUsedAfterACleanShutdown(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.replaceVolume(nil)
	s.startNode()
	must(t, s.store.Delete(storage.MissingLogs()))
	s.appendSome()
	s.kill()
	if dir := s.startNode().SalvageDir; dir != journaldir.AwaitedDir || s.hasJournalFiles("/a") {
		t.Fatalf("a start after a crash uses the empty volume, and reports %q", dir)
	}
	must(t, s.store.Close(nil))
	s.kill()
	s.requireRestored(s.startNode())
	if !s.hasJournalFiles("/a") {
		t.Error("the new volume stays unused")
	}
}

// Release 0.7.0 encodes the marks again, without the flag.
func TestJournalIsAwaitedAfterARollback(t *testing.T) {
	for name, replace := range wrongVolumes {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, 1, "/a")
			right := replace(s)
			s.startNode()
			s.replaceVolume(right)
			payload, err := checkpoint.Read(s.disks[dataPath], "checkpoint")
			must(t, err)
			for _, mark := range bytes.Split(payload, []byte("salvaged"))[1:] {
				flags := binary.BigEndian.Uint64(mark)
				if flags&8 == 0 {
					t.Fatalf("a mark has the flags %#x", flags)
				}
				binary.BigEndian.PutUint64(mark, flags&^8)
			}
			must(t, checkpoint.Write(s.disks[dataPath], "checkpoint", payload))
			s.requireRestored(s.startNode())
		})
	}
}

func TestAwaitedJournalLeavesTheMarksOfALaterSalvage(t *testing.T) {
	for _, lost := range []string{"checkpoint", "checkpoint salvaged/awaited/report.txt"} {
		s := newSite(t, 1, "/a")
		right := s.replaceVolume(nil)
		s.startNode()
		s.appendSome()
		s.replaceVolume(right)
		for name := range strings.FieldsSeq(lost) {
			must(t, s.disks[dataPath].Remove(name))
		}
		for _, l := range s.startNode().Logs[1:] { // without the placeholder
			if l.View.End() != s.ends[l.ID] {
				t.Errorf("without %s, log %s ends at %d, want %d", lost, l.ID, l.View.End(), s.ends[l.ID])
			}
		}
	}
}

func TestOperatorDoesNotGiveUpAReturnedJournal(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.crash()
	right := s.replaceVolume(nil)
	s.startNode()
	s.kill()
	s.recoverLogs(dataPath) // accepts the loss, but no log serves yet
	s.replaceVolume(right)
	plan, err := storage.PlanSalvage(s.mount(dataPath, ""), s.cfg, nil)
	must(t, err)
	if err := plan.Apply(storage.SalvageOptions{Accept: acceptAll}); err == nil || !strings.Contains(err.Error(), "start the node") {
		t.Fatalf("the salvage returns %v", err)
	}
	s.kill()
	s.requireRestored(s.startNode())
}

// The salvage cuts off the tail that the truncation has removed, but a replay reads it before it gets to the truncation.
func TestReturnedJournalWithATruncationBelowTheLogStart(t *testing.T) {
	s := newSite(t, 1, "/a")
	id := storage.LogID{Topic: [16]byte{9}}
	s.append(t, id, 200, 2)
	_, err := s.store.RaiseStart(id, 3, nil)
	must(t, err)
	_, err = s.store.Truncate(id, 2)
	must(t, err)
	s.want[id], s.ends[id] = nil, 2
	s.append(t, id, 40, 1)
	right := s.replaceVolume(nil)
	s.startNode()
	s.replaceVolume(right)
	s.requireRestored(s.startNode())
}

// journal.synced may be lost in a power cut, and then only a segment's generation shows that a journal is stale.
func TestStaleSnapshotOfAnAwaitedJournalRestoresNothing(t *testing.T) {
	s := newSite(t, 1, "/a")
	stale, id := s.disks["/a"].Contents(), ids()[0]
	_, err := s.store.Truncate(id, 0)
	must(t, err)
	s.want[id], s.ends[id] = nil, 0
	s.append(t, id, 40, 1)
	right := s.replaceVolume(nil)
	must(t, s.disks[dataPath].Remove("journal.synced"))
	s.startNode()
	s.replaceVolume(stale)
	if dir := s.startNode().SalvageDir; dir != journaldir.AwaitedDir {
		t.Fatalf("the store has stopped waiting, and reports %q", dir)
	}
	s.replaceVolume(right)
	s.requireRestored(s.startNode())
	s.appendSome()
	s.kill()
	if plan, err := storage.PlanSalvage(s.mount(dataPath, ""), s.cfg, nil); err != nil || plan.Cause != nil {
		t.Fatalf("the restored store is corrupt: %+v, %v", plan, err)
	}
}

type logContents struct {
	Start, End record.Offset
	Batches    string
}

func readLog(c *statetest.Case, v storage.View) logContents {
	contents := logContents{Start: v.Start(), End: v.End()}
	for offset := v.Start(); offset < v.End(); {
		region, err := v.Read(offset, v.End(), 1<<20)
		c.Require(err == nil, "read at %d: %v", offset, err)
		b := make([]byte, region.Len)
		_, err = region.File.ReadAt(b, region.Pos)
		c.Require(err == nil, "read at %d: %v", offset, err)
		contents.Batches, offset = contents.Batches+string(b), region.Next
	}
	return contents
}

func readLogs(c *statetest.Case, recovered storage.Recovered) map[storage.LogID]logContents {
	logs := map[storage.LogID]logContents{}
	for _, l := range recovered.Logs {
		c.Require(l.Corruption == nil, "log %s is offline: %v", l.ID, l.Corruption)
		logs[l.ID] = readLog(c, l.View)
	}
	return logs
}

// changeLog makes a random change of a log that ends at s.ends[id].
func (s *site) changeLog(c *statetest.Case, id storage.LogID, mayBeUnsynced bool) (v storage.View) {
	var err error
	switch end := s.ends[id]; {
	case c.OneIn(12):
		v, err = s.store.Reset(id, statetest.Between(c, 0, end))
	case c.OneIn(5) && end > 0:
		v, err = s.store.Truncate(id, max(0, end-statetest.Between[record.Offset](c, 1, 6)))
	case c.OneIn(10) && end > 0 && mayBeUnsynced:
		v, err = s.store.RaiseStart(id, statetest.Between(c, 0, end), nil)
	default:
		value := slices.Repeat([]byte{byte(c.Uint32())}, statetest.Pick(c, 40, 300, 800))
		b := record.NewBuilder().Append(7, nil, value).Build(record.Options{})
		b.Assign(end, 3)
		unsynced := mayBeUnsynced && c.OneIn(4)
		result := s.store.Commit([]storage.Write{{
			Log: id, Batches: []record.Batch{b}, SegmentBytes: 2000, AppendTime: record.NoTimestamp, PageCache: unsynced, SkipJournal: unsynced,
		}})[0]
		v, err = result.View, result.Err
	}
	c.Require(err == nil, "change log %s: %v", id, err)
	s.ends[id] = v.End()
	return v
}

// A late mount must give the logs of a punctual one, except for those that have changed in between.
// startWithFault starts a node beside a power cut or a read error, and crashes it.
func (s *site) startWithFault(c *statetest.Case) {
	if c.OneIn(2) {
		s.disks[dataPath].CutPowerAt(c.Int64N(400), c.Uint64())
	} else {
		s.disks[statetest.Pick(c, dataPath, "/a")].FailRead(1 + c.Int64N(statetest.Pick[int64](c, 1, 10, 100)))
	}
	_, _, _ = storage.OpenOrSalvage(s.mount(dataPath, "/a"), s.cfg)
	s.crash()
}

func TestGeneratedLateJournalVolumes(t *testing.T) {
	statetest.Check(t, 3, func(c *statetest.Case) {
		s := newSite(t, c.Uint64(), "/a")
		for range c.IntN(40) {
			s.changeLog(c, statetest.Pick(c, ids()...), true)
			if c.OneIn(20) {
				must(t, s.store.BeginCheckpoint(nil))
				must(t, s.store.FinishCheckpoint())
			}
		}
		newest := storage.LogID{Topic: [16]byte{9}}
		s.changeLog(c, newest, true)
		s.crash()
		crashed := s.contents()
		punctual := s.startNode()
		want := readLogs(c, punctual)
		c.Reached("lost unsynced tail", slices.ContainsFunc(punctual.Logs, func(l storage.RecoveredLog) bool { return l.TailLost }))

		s.restore(dataPath, crashed[dataPath])
		s.restore("/a", nil)
		salvaged := s.startNode().Logs[1:] // without the placeholder
		c.Reached("log without files", len(salvaged) < len(want))
		for _, l := range salvaged {
			s.ends[l.ID] = l.View.End()
			switch mark, _ := l.SalvageMark(); {
			case c.OneIn(8):
				must(t, s.store.Delete(l.ID))
				delete(want, l.ID)
			case c.OneIn(3) && mark.Prefix:
				c.Reached("changed log", true)
				want[l.ID] = readLog(c, s.changeLog(c, l.ID, false))
			default:
				c.Reached("hole", !mark.Prefix)
				c.Reached("short log", l.View.End() < want[l.ID].End)
			}
		}
		if c.OneIn(2) {
			must(t, s.store.Close(nil))
		}
		s.crash()
		if c.OneIn(4) {
			c.Reached("unreadable volume", true)
			s.restore("/a", crashed["/a"])
			for name := range crashed["/a"] {
				s.disks["/a"].BreakSector(name, 0)
			}
			c.Require(s.startNode().SalvageDir == journaldir.AwaitedDir, "the node has given up an unreadable journal")
			s.crash()
		}
		s.restore("/a", crashed["/a"])
		for range c.IntN(3) {
			s.startWithFault(c)
		}
		got := readLogs(c, s.startNode())
		c.Require(len(got) == len(want), "%d logs, want %d", len(got), len(want))
		for id, w := range want {
			c.Require(got[id] == w, "log %s is [%d, %d), want the records [%d, %d)", id, got[id].Start, got[id].End, w.Start, w.End)
		}
	}, "lost unsynced tail", "log without files", "changed log", "hole", "short log", "unreadable volume")
}
