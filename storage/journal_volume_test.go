package storage_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A site is a machine whose disks are mounted at paths, and what a store on it has acknowledged.
type site struct {
	*scenario
	t     *testing.T
	rng   *rand.Rand
	disks map[string]*simdisk.Disk
}

const dataPath = "/data"

// newSite returns a site whose store is running with its journal on a volume, or in the data directory for "".
func newSite(t *testing.T, seed uint64, volume string) *site {
	s := &site{scenario: newScenario(t), t: t, rng: rand.New(rand.NewPCG(seed, 0))}
	s.disks = map[string]*simdisk.Disk{dataPath: s.disk, "/a": simdisk.New(), "/b": simdisk.New()}
	s.kill()
	s.start(dataPath, volume)
	s.appendSome()
	return s
}

func (s *site) appendSome() {
	for _, id := range ids()[:3] {
		s.append(s.t, id, 40, 2)
	}
}

func (s *site) mount(home, volume string) vfs.FS {
	cfg := journaldir.Config{
		Home: home, Owner: journaldir.Owner{Node: "1", Cluster: "c", Directory: "d"}, Random: s.rng.Uint64,
		Open: func(path string) (vfs.FS, error) {
			if s.disks[path] == nil {
				return nil, fs.ErrNotExist
			}
			return s.disks[path], nil
		},
	}
	if volume != "" {
		cfg.VolumePath, cfg.Volume = volume, s.disks[volume]
	}
	return vfs.NewCache(journaldir.New(s.disks[home], cfg), 100)
}

// start opens the store, which must have every acknowledged record.
func (s *site) start(home, volume string) {
	s.t.Helper()
	store, recovered, err := storage.Open(s.mount(home, volume), s.cfg)
	must(s.t, err)
	s.store = store
	s.requireAll(recovered)
}

func (s *site) requireAll(recovered storage.Recovered) {
	s.t.Helper()
	for id, want := range s.want {
		i := slices.IndexFunc(recovered.Logs, func(l storage.RecoveredLog) bool { return l.ID == id })
		if i < 0 || recovered.Logs[i].View.End() != s.ends[id] {
			s.t.Fatalf("log %s does not end at %d: %+v", id, s.ends[id], recovered.Logs)
		}
		if damage := readAll(s.t, recovered.Logs[i].View, want); len(damage) > 0 {
			s.t.Fatalf("log %s is corrupt: %v", id, damage)
		}
	}
}

func (s *site) paths() []string { return slices.Sorted(maps.Keys(s.disks)) }

func (s *site) kill() {
	for path, disk := range s.disks {
		s.disks[path] = disk.Kill()
	}
}

func (s *site) crash() {
	for _, path := range s.paths() {
		s.disks[path] = s.disks[path].Crash(s.rng)
	}
}

func (s *site) restore(path string, files simdisk.Contents) {
	s.disks[path] = simdisk.New().Restore(files)
}

func (s *site) contents() map[string]simdisk.Contents {
	all := map[string]simdisk.Contents{}
	for path, disk := range s.disks {
		all[path] = disk.Contents()
	}
	return all
}

func (s *site) hasJournalFiles(path string) bool {
	return slices.ContainsFunc(s.disks[path].Files(), func(f simdisk.FileInfo) bool {
		return strings.HasSuffix(f.Name, ".journal") && !strings.HasPrefix(f.Name, "quorum/") && !strings.HasPrefix(f.Name, "salvaged/")
	})
}

// recoverLogs does what pawl recover logs does.
func (s *site) recoverLogs(home string) *storage.Salvage {
	s.t.Helper()
	plan, err := storage.PlanSalvage(s.mount(home, ""), s.cfg, nil)
	must(s.t, err)
	must(s.t, plan.Apply(storage.SalvageOptions{Accept: acceptAll}))
	s.kill()
	return plan
}

// atEveryCall runs interrupted on a new site for each call to each disk, with the process ending at that call.
func atEveryCall(t *testing.T, prepare func(seed uint64) *site, interrupted func(*site), verify func(*site)) {
	atEveryNthCall(t, 1, prepare, interrupted, verify)
}

func atEveryNthCall(t *testing.T, n int64, prepare func(seed uint64) *site, interrupted func(*site), verify func(*site)) {
	for _, path := range []string{dataPath, "/a", "/b"} {
		for call, reached := int64(0), true; reached; call += n * stride() {
			for seed := range uint64(2) { // a power cut, and a kill
				s := prepare(seed<<32 | uint64(call))
				s.disks[path].CutPowerAt(call, s.rng.Uint64())
				interrupted(s)
				reached = s.disks[path].Crashed()
				if seed%2 == 0 {
					s.crash()
				} else {
					s.kill()
				}
				verify(s)
			}
		}
	}
}

func TestJournalMoveSurvivesACrashAtEveryCall(t *testing.T) {
	for _, c := range []struct{ name, from, to string }{{"set", "", "/a"}, {"keep", "/a", "/a"}, {"change", "/a", "/b"}, {"remove", "/a", ""}} {
		t.Run(c.name, func(t *testing.T) {
			prepare := func(seed uint64) *site {
				s := newSite(t, seed, c.from)
				s.kill()
				return s
			}
			atEveryCall(t, prepare, func(s *site) { _, _, _ = storage.Open(s.mount(dataPath, c.to), s.cfg) }, func(s *site) {
				findings, err := storage.Check(s.mount(dataPath, ""))
				if err != nil || len(findings) > 0 {
					t.Fatalf("check after an interrupted move: %v, %v", findings, err)
				}
				// The operator may change the setting again, and that start may be interrupted too.
				settings := []string{"", "/a", "/b"}
				s.disks[s.paths()[s.rng.IntN(3)]].CutPowerAt(s.rng.Int64N(40), s.rng.Uint64())
				_, _, _ = storage.Open(s.mount(dataPath, settings[s.rng.IntN(3)]), s.cfg)
				s.crash()
				s.start(dataPath, c.to)
				s.appendSome()
				s.crash()
				s.start(dataPath, c.to)
				if c.to != "" && s.hasJournalFiles(dataPath) {
					t.Fatalf("journal files remain in the data directory: %v", s.disks[dataPath].Files())
				}
			})
		})
	}
}

func TestJournalIsOnlyWhereItIsConfigured(t *testing.T) {
	s := newSite(t, 1, "")
	for _, volume := range []string{"/a", "/b", "/a", "", "/b"} {
		s.kill()
		s.start(dataPath, volume)
		s.appendSome()
		for _, path := range s.paths() {
			if want := path == volume || path == dataPath && volume == ""; s.hasJournalFiles(path) != want {
				t.Fatalf("with the setting %q, %s has %v", volume, path, s.disks[path].Files())
			}
		}
	}
}

// Earlier releases open the data directory itself.
func TestDataDirectoryAloneIsNeitherOpenedNorSalvaged(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.kill()
	before := s.contents()
	if _, _, err := storage.OpenOrSalvage(s.disks[dataPath], s.cfg); err == nil {
		t.Fatal("the store was opened without its journal")
	}
	if !reflect.DeepEqual(before, s.contents()) {
		t.Fatal("the attempt has changed files")
	}
}

// wrongVolumes replace the volume /a of a running store, which they kill. They return what the volume should hold.
var wrongVolumes = map[string]func(*site) (right simdisk.Contents){
	"empty": func(s *site) simdisk.Contents { return s.replaceVolume(nil) },
	"foreign": func(s *site) simdisk.Contents {
		return s.replaceVolume(newSite(s.t, s.rng.Uint64(), "/a").disks["/a"].Contents())
	},
	"from an earlier run": func(s *site) simdisk.Contents {
		snapshot := s.disks["/a"].Contents()
		s.kill()
		s.start(dataPath, "/a")
		s.appendSome()
		return s.replaceVolume(snapshot)
	},
	"one group old": func(s *site) simdisk.Contents {
		snapshot := s.disks["/a"].Contents()
		s.append(s.t, ids()[0], 40, 1)
		return s.replaceVolume(snapshot)
	},
	"from before a checkpoint": func(s *site) simdisk.Contents {
		snapshot := s.disks["/a"].Contents()
		s.appendSome()
		must(s.t, s.store.BeginCheckpoint(nil))
		must(s.t, s.store.FinishCheckpoint())
		return s.replaceVolume(snapshot)
	},
}

func (s *site) replaceVolume(files simdisk.Contents) (previous simdisk.Contents) {
	s.kill()
	previous = s.disks["/a"].Contents()
	s.restore("/a", files)
	return previous
}

func TestWrongJournalVolumeStopsTheStore(t *testing.T) {
	for name, replace := range wrongVolumes {
		for _, setting := range []string{"/a", "/b", ""} {
			t.Run(fmt.Sprintf("%s, setting %q", name, setting), func(t *testing.T) {
				s := newSite(t, 1, "/a")
				right := replace(s)
				before := s.contents()
				_, _, err := storage.Open(s.mount(dataPath, setting), s.cfg)
				if !storage.Salvageable(err) {
					t.Fatalf("Open returns %v, want corruption", err)
				}
				if !strings.Contains(err.Error(), "/a") {
					t.Errorf("the error does not name the volume: %v", err)
				}
				if !reflect.DeepEqual(before, s.contents()) {
					t.Error("the failed start has changed files")
				}
				s.kill()
				s.restore("/a", right)
				s.start(dataPath, setting)
			})
		}
	}
}

func TestWrongJournalVolumeIsSalvaged(t *testing.T) {
	for name, replace := range wrongVolumes {
		t.Run(name+", by the operator", func(t *testing.T) {
			s := newSite(t, 1, "/a")
			replace(s)
			if plan := s.recoverLogs(dataPath); !plan.Logs[0].EndUnknown {
				t.Error("the plan claims to know the log's end")
			}
			s.start(dataPath, "/a") // the segments have every record, since no power was lost
		})
	}
}

func TestSalvageAcrossVolumesSurvivesACrashAtEveryCall(t *testing.T) {
	for _, name := range []string{"empty", "one group old"} {
		t.Run(name, func(t *testing.T) {
			prepare := func(seed uint64) *site {
				s := newSite(t, seed, "/a")
				wrongVolumes[name](s)
				s.restore(dataPath, s.disks[dataPath].Contents()) // makes the segments durable
				return s
			}
			atEveryCall(t, prepare, func(s *site) { _, _, _ = storage.OpenOrSalvage(s.mount(dataPath, "/a"), s.cfg) }, func(s *site) {
				_, recovered, err := storage.OpenOrSalvage(s.mount(dataPath, "/a"), s.cfg)
				must(t, err)
				s.requireAll(recovered)
				if slices.ContainsFunc(recovered.Logs, func(l storage.RecoveredLog) bool { return l.Corruption == nil }) {
					t.Fatal("a log counts as complete")
				}
			})
		})
	}
}

func TestUnmountedJournalVolumeIsNotGivenUp(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.kill()
	delete(s.disks, "/a")
	_, _, err := storage.OpenOrSalvage(s.mount(dataPath, ""), s.cfg)
	if !errors.Is(err, journaldir.ErrUnmounted) {
		t.Fatalf("OpenOrSalvage returns %v, want ErrUnmounted", err)
	}
	s.recoverLogs(dataPath)
	s.start(dataPath, "")
}

func TestJournalVolumeMayBeMountedElsewhere(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.kill()
	s.disks["/b"] = s.disks["/a"]
	delete(s.disks, "/a")
	s.start(dataPath, "/b")
	s.kill()
	s.start(dataPath, "")
}

func TestCopyOfADataDirectoryLeavesTheJournalAlone(t *testing.T) {
	uses := map[string]func(*site){
		"the same volume": func(s *site) { s.start("/copy", "/a") },
		"another volume":  func(s *site) { s.start("/copy", "/b") },
		"no volume":       func(s *site) { s.start("/copy", "") },
		"a salvage":       func(s *site) { s.recoverLogs("/copy"); s.start("/copy", "") },
	}
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, 1, "/a")
			s.kill()
			s.restore("/copy", s.disks[dataPath].Contents())
			want, ends := maps.Clone(s.want), maps.Clone(s.ends)
			use(s)
			s.appendSome()
			s.kill()
			s.want, s.ends = want, ends
			s.start(dataPath, "/a")
		})
	}
}

func TestMovedDataDirectoryKeepsItsJournal(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.kill()
	s.disks["/moved"] = s.disks[dataPath]
	delete(s.disks, dataPath)
	s.start("/moved", "/a")
	if names, _ := s.disks["/a"].List(""); len(names) != 1 {
		t.Fatalf("the volume has %v, want one journal", names)
	}
}

func TestColdBackupOfTheDataDirectoryAloneIsComplete(t *testing.T) {
	s := newSite(t, 1, "/a")
	must(t, s.store.Close(nil))
	backup, want, ends := s.disks[dataPath].Contents(), maps.Clone(s.want), maps.Clone(s.ends)
	s.kill()
	s.start(dataPath, "/a")
	s.appendSome()
	s.kill()

	s.restore(dataPath, backup)
	s.want, s.ends = want, ends
	if _, _, err := storage.Open(s.mount(dataPath, "/a"), s.cfg); !storage.Salvageable(err) {
		t.Fatalf("the newer journal gives %v, want corruption", err)
	}
	plan := s.recoverLogs(dataPath)
	if plan.LogsMayBeMissing || slices.ContainsFunc(plan.Logs, func(l storage.SalvagedLog) bool { return l.EndUnknown }) {
		t.Errorf("the plan reports a loss: %+v", plan)
	}
	s.start(dataPath, "/a")
}

func TestCorruptJournalMarkerIsSalvaged(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.kill()
	s.disks[dataPath].FlipBit("journal", 30, 0)
	if _, _, err := storage.Open(s.mount(dataPath, "/a"), s.cfg); !storage.Salvageable(err) {
		t.Fatalf("Open returns %v, want corruption", err)
	}
	s.recoverLogs(dataPath)
	s.start(dataPath, "/a")
}

func TestStoreStartsOnFullVolumes(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.kill()
	for _, disk := range s.disks {
		disk.SetCapacity(disk.Used())
	}
	s.start(dataPath, "/a")
}

func TestMoveWithoutSpaceLeavesNoCopy(t *testing.T) {
	for _, full := range []string{dataPath, "/a"} {
		s := newSite(t, 1, "")
		s.kill()
		s.disks[full].SetCapacity(s.disks[full].Used() + simdisk.SectorSize - 1)
		if _, _, err := storage.Open(s.mount(dataPath, "/a"), s.cfg); !errors.Is(err, storage.ErrNoSpace) {
			t.Fatalf("with %s full, Open returns %v", full, err)
		}
		if files := s.disks["/a"].Files(); len(files) > 0 {
			t.Errorf("with %s full, the volume keeps %v", full, files)
		}
		s.kill()
		s.start(dataPath, "")
	}
}

func TestFullJournalVolumeRejectsAppends(t *testing.T) {
	s := newSite(t, 1, "/a")
	s.disks["/a"].SetCapacity(s.disks["/a"].Used())
	id := storage.LogID{Topic: [16]byte{9}}
	var err error
	for offset := record.Offset(0); err == nil; offset++ {
		b := record.NewBuilder().Append(1, nil, []byte("v")).Build(record.Options{})
		b.Assign(offset, 0)
		err = s.store.Commit([]storage.Write{{Log: id, Batches: []record.Batch{b}, SegmentBytes: 1 << 20, AppendTime: record.NoTimestamp}})[0].Err
	}
	if !errors.Is(err, storage.ErrNoSpace) {
		t.Fatalf("the append fails with %v", err)
	}
	s.disks["/a"].SetCapacity(-1)
	s.appendSome()
	s.crash()
	s.start(dataPath, "/a")
}

// A journal that is a symbolic link to a volume also lists the journals that other directories have moved there.
func TestJournalMoveLeavesOtherFilesAlone(t *testing.T) {
	s := newSite(t, 1, "")
	s.kill()
	files, others := s.disks[dataPath].Contents(), []string{"journal/notes.txt", "journal/node1.c.e.00.journal/0.journal"}
	for _, name := range others {
		files[name] = []byte(name)
	}
	s.restore(dataPath, files)
	s.start(dataPath, "/a")
	kept := slices.Collect(maps.Values(s.disks[dataPath].Contents()))
	for _, name := range others {
		if !slices.ContainsFunc(kept, func(content []byte) bool { return string(content) == name }) {
			t.Errorf("the data directory has lost %s", name)
		}
	}
}
