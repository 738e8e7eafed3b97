package vfs_test

import (
	"errors"
	"os"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// The simulated disk does its own accounting, and is the model.
func TestBudgetTracksTheDisk(t *testing.T) {
	const budget = 100
	rapid.Check(t, func(t *rapid.T) {
		disk := simdisk.New()
		disk.Mkdir("d")
		var fsys vfs.FS
		var files []vfs.File
		restart := func(t *rapid.T) {
			var err error
			disk, files = disk.Kill(), nil
			if fsys, err = vfs.WithBudget(disk, budget); err != nil {
				t.Fatal(err)
			}
		}
		name := func(t *rapid.T) string { return rapid.SampledFrom([]string{"a", "b", "d/c"}).Draw(t, "name") }
		keep := func(f vfs.File, err error) {
			if err == nil {
				files = append(files, f)
			}
		}
		pick := func(t *rapid.T) (f vfs.File, size int64) {
			if len(files) == 0 {
				t.Skip()
			}
			f = files[rapid.IntRange(0, len(files)-1).Draw(t, "file")]
			size, err := f.Size()
			if err != nil {
				t.Skip()
			}
			return f, size
		}
		restart(t)
		t.Repeat(map[string]func(*rapid.T){
			"restart":  restart,
			"create":   func(t *rapid.T) { keep(fsys.Create(name(t))) },
			"open":     func(t *rapid.T) { keep(fsys.Open(name(t))) },
			"remove":   func(t *rapid.T) { fsys.Remove(name(t)) },
			"rename":   func(t *rapid.T) { fsys.Rename(name(t), name(t)) },
			"close":    func(t *rapid.T) { f, _ := pick(t); f.Close() },
			"truncate": func(t *rapid.T) { f, size := pick(t); f.Truncate(size / 2) },
			"append": func(t *rapid.T) {
				f, size := pick(t)
				off, n := size-rapid.Int64Range(0, size).Draw(t, "overlap"), rapid.Int64Range(20, 90).Draw(t, "bytes")
				fits := disk.Used()+off+n-size <= budget
				if _, err := f.WriteAt(make([]byte, n), off); fits && err != nil || !fits && !errors.Is(err, vfs.ErrNoSpace) {
					t.Fatalf("fits=%t: %v", fits, err)
				}
			},
			"": func(t *rapid.T) {
				if got, err := vfs.SpaceOf(fsys); err != nil || got != (vfs.Space{Total: budget, Free: budget - disk.Used()}) {
					t.Fatalf("%+v, %v with %d bytes used", got, err, disk.Used())
				}
			},
		})
	})
}

func TestBudgetBelowExistingData(t *testing.T) {
	dir := t.TempDir()
	wantErr(t, os.WriteFile(dir+"/old", make([]byte, 200), 0o644), nil)
	limited, err := vfs.WithBudget(vfs.OS(dir), 100)
	wantErr(t, err, nil)
	c := vfs.NewCache(limited, 4)
	defer c.Close()
	if got, err := c.Space(); err != nil || got != (vfs.Space{Total: 100}) {
		t.Fatalf("%+v, %v; want a full disk", got, err)
	}
	f, err := c.Create("new")
	wantErr(t, err, nil)
	_, err = f.WriteAt(make([]byte, 50), 0)
	wantErr(t, errors.Join(err, f.Sync(), vfs.WithOSFile(f, func(*os.File) error { return nil }), c.Remove("old")), nil)
	if _, err := f.WriteAt(make([]byte, 51), 50); !errors.Is(err, vfs.ErrNoSpace) {
		t.Fatalf("after the overdraft: %v", err)
	}
}

func TestBudgetFollowsARenamedDirectory(t *testing.T) {
	fsys, err := vfs.WithBudget(vfs.OS(t.TempDir()), 1000)
	if err != nil {
		t.Fatal(err)
	}
	if err := fsys.Mkdir("a"); err != nil {
		t.Fatal(err)
	}
	f, err := fsys.Create("a/file")
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(make([]byte, 600), 0)
	if err := errors.Join(err, f.Close(), fsys.Rename("a", "b"), fsys.Remove("b/file")); err != nil {
		t.Fatal(err)
	}
	if space, err := vfs.SpaceOf(fsys); err != nil || space.Free != 1000 {
		t.Errorf("%d bytes are free, want 1000: %v", space.Free, err)
	}
}
