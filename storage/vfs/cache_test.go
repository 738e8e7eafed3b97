package vfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

type fataler interface {
	Helper()
	Fatalf(string, ...any)
}

func wantErr(t fataler, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func newFile(t fataler, fsys vfs.FS, name, content string) vfs.File {
	t.Helper()
	f, err := fsys.Create(name)
	wantErr(t, err, nil)
	_, err = f.WriteAt([]byte(content), 0)
	wantErr(t, err, nil)
	return f
}

// wrappedFS wraps the files that it creates.
type wrappedFS struct {
	vfs.FS
	wrap func(vfs.File) vfs.File
}

func (w wrappedFS) Create(name string) (vfs.File, error) {
	f, err := w.FS.Create(name)
	return w.wrap(f), err
}

// plainFile hides the optional methods of a File.
func plainFile(f vfs.File) vfs.File { return struct{ vfs.File }{f} }

func TestCacheMatchesModel(t *testing.T) {
	type inode struct {
		data    []byte
		synced  int
		removed bool
	}
	type handle struct {
		vfs.File
		*inode
	}
	rapid.Check(t, func(t *rapid.T) {
		disk, maxOpen := simdisk.New(), rapid.IntRange(1, 12).Draw(t, "maxOpen")
		disk.SetMaxOpen(rapid.IntRange(0, 3).Draw(t, "process limit"))
		var under vfs.FS = disk
		if rapid.Bool().Draw(t, "plain") {
			under = wrappedFS{disk, plainFile}
		}
		c := vfs.NewCache(under, maxOpen)
		named := map[string]*inode{"a": {}}
		handles := []handle{{newFile(t, c, "a", ""), named["a"]}}
		names := rapid.SampledFrom([]string{"a", "b", "c", "d", "e"})
		unlink := func(name string) {
			if n := named[name]; n != nil {
				*n = inode{removed: true}
				delete(named, name)
			}
		}
		missingIf := func(missing bool) error {
			if missing {
				return fs.ErrNotExist
			}
			return nil
		}
		pick := func(t *rapid.T) int { return rapid.IntRange(0, len(handles)-1).Draw(t, "handle") }
		t.Repeat(map[string]func(*rapid.T){
			"open": func(t *rapid.T) {
				name, open := names.Draw(t, "name"), c.Open
				if named[name] == nil {
					named[name], open = &inode{}, c.Create
				}
				f, err := open(name)
				wantErr(t, err, nil)
				handles = append(handles, handle{f, named[name]})
			},
			"close": func(t *rapid.T) {
				if i := pick(t); len(handles) > 1 {
					wantErr(t, handles[i].Close(), nil)
					wantErr(t, handles[i].Sync(), fs.ErrClosed)
					handles = append(handles[:i], handles[i+1:]...)
				}
			},
			"append": func(t *rapid.T) {
				h, b := handles[pick(t)], rapid.Byte().Draw(t, "byte")
				_, err := h.WriteAt([]byte{b}, int64(len(h.data)))
				if wantErr(t, err, missingIf(h.removed)); err == nil {
					h.data = append(h.data, b)
				}
			},
			"read": func(t *rapid.T) {
				h := handles[pick(t)]
				buf := make([]byte, len(h.data)+1)
				if n, err := h.ReadAt(buf, 0); err != io.EOF || !bytes.Equal(buf[:n], h.data) {
					t.Fatalf("read %x, %v; want %x", buf[:n], err, h.data)
				}
			},
			"sync": func(t *rapid.T) {
				var files []vfs.File
				for _, h := range handles[pick(t):] {
					files, h.synced = append(files, h.File), len(h.data)
				}
				wantErr(t, c.SyncFiles(files), nil)
			},
			"remove": func(t *rapid.T) {
				name := names.Draw(t, "name")
				wantErr(t, c.Remove(name), missingIf(named[name] == nil))
				unlink(name)
			},
			"rename": func(t *rapid.T) {
				from, to := names.Draw(t, "from"), names.Draw(t, "to")
				n := named[from]
				if wantErr(t, c.Rename(from, to), missingIf(n == nil)); n != nil {
					delete(named, from)
					unlink(to)
					named[to] = n
				}
			},
			"sync directory": func(t *rapid.T) { wantErr(t, c.SyncDir(""), nil) },
			"": func(t *rapid.T) {
				if disk.PeakOpenFiles() > maxOpen || disk.OpenFiles() != c.OpenFiles() || disk.UnlinkedBytes() != 0 {
					t.Fatalf("peak %d, open %d, counted %d, unlinked bytes %d", disk.PeakOpenFiles(), disk.OpenFiles(), c.OpenFiles(), disk.UnlinkedBytes())
				}
				for _, f := range disk.Files() {
					if want := named[f.Name].synced; f.Synced < int64(want) {
						t.Fatalf("%+v, want %d bytes synced", f, want)
					}
				}
			},
		})
		wantErr(t, c.Close(), nil)
		if n := disk.OpenFiles(); n != 0 {
			t.Fatalf("%d files open after Close", n)
		}
		_, err := handles[0].Size()
		wantErr(t, err, fs.ErrClosed)
	})
}

// lossyFile has lost a background write. Like Linux after it dropped the inode, it
// does not report that once it is reopened.
type lossyFile struct{ vfs.File }

func lossy(f vfs.File) vfs.File { return lossyFile{f} }

func (lossyFile) WriteBack() error { return simdisk.ErrIO }

func TestCacheReportsWriteBackErrorOfEvictedFile(t *testing.T) {
	failing := simdisk.New()
	failing.FailSync(1, 0, false)
	for name, under := range map[string]vfs.FS{"write back": wrappedFS{simdisk.New(), lossy}, "sync on eviction": wrappedFS{failing, plainFile}} {
		t.Run(name, func(t *testing.T) {
			c := vfs.NewCache(under, 1)
			a := newFile(t, c, "a", "x")
			newFile(t, c, "b", "x")
			_, err := a.WriteAt([]byte("y"), 1)
			wantErr(t, err, nil)
			wantErr(t, a.Sync(), simdisk.ErrIO)
			wantErr(t, a.Sync(), simdisk.ErrIO)
		})
	}
}

func TestCacheEvictsWithoutSyncing(t *testing.T) {
	disk := simdisk.New()
	c := vfs.NewCache(disk, 8)
	var files []vfs.File
	for i := range 100 {
		files = append(files, newFile(t, c, fmt.Sprint(i), "x"))
	}
	wantErr(t, c.SyncFiles(files), nil)
	if n := disk.Stats().Syncs; n != 100 {
		t.Errorf("%d syncs, want one for each of 100 files", n)
	}
}

func TestCacheRecoversFromDescriptorExhaustion(t *testing.T) {
	disk := simdisk.New()
	c := vfs.NewCache(disk, 4)
	a := newFile(t, c, "a", "x")
	disk.SetNoFiles(true)
	if _, err := c.Create("b"); !vfs.OutOfDescriptors(err) {
		t.Fatalf("got %v", err)
	}
	disk.SetNoFiles(false)
	wantErr(t, a.Sync(), nil)
}

func TestCacheRejectsRenamingDirectoryWithHandles(t *testing.T) {
	c := vfs.NewCache(simdisk.New(), 4)
	wantErr(t, c.Mkdir("d"), nil)
	f := newFile(t, c, "d/a", "x")
	wantErr(t, c.Rename("d", "e"), errors.ErrUnsupported)
	wantErr(t, f.Close(), nil)
	wantErr(t, c.Rename("d", "e"), nil)
}

func TestCacheClosesRemovedFileOnceUnpinned(t *testing.T) {
	c := vfs.NewCache(vfs.OS(t.TempDir()), 4)
	defer c.Close()
	f := newFile(t, c, "a", "x")
	var pinned *os.File
	wantErr(t, vfs.WithOSFile(f, func(file *os.File) error {
		wantErr(t, c.Remove("a"), nil)
		pinned = file
		_, err := file.Stat()
		return err
	}), nil)
	_, err := pinned.Stat()
	wantErr(t, err, fs.ErrClosed)
	wantErr(t, vfs.WithOSFile(f, nil), io.EOF)
}

// Each goroutine keeps replacing its own file while it reads and syncs the
// others' handles, which must show their own content or none.
func TestCacheConcurrentReplacement(t *testing.T) {
	for _, maxOpen := range []int{1, 8} {
		c := vfs.NewCache(vfs.OS(t.TempDir()), maxOpen)
		type version struct {
			file    vfs.File
			content string
		}
		const workers = 12
		var latest sync.Map
		var wg sync.WaitGroup
		for w := range workers {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(uint64(w), 0))
				for i := range 15 {
					name, content := fmt.Sprint(w), fmt.Sprint(w, i)
					f := newFile(t, c, name+".tmp", content)
					latest.Store(w, version{f, content})
					wantErr(t, c.Rename(name+".tmp", name), nil)
					files := []vfs.File{f}
					for range 20 {
						if v, ok := latest.Load(rng.IntN(workers)); ok {
							v, buf := v.(version), make([]byte, 16)
							if n, err := v.file.ReadAt(buf, 0); err != io.EOF || n > 0 && string(buf[:n]) != v.content {
								t.Errorf("read %q, %v; want %q", buf[:n], err, v.content)
							}
							files = append(files[:1], v.file)
						}
					}
					wantErr(t, c.SyncFiles(files), nil)
					if n := c.OpenFiles(); n > maxOpen {
						t.Errorf("%d files open, limit %d", n, maxOpen)
					}
				}
			})
		}
		wg.Wait()
		wantErr(t, c.Close(), nil)
	}
}

func BenchmarkCacheWrite(b *testing.B) {
	run := func(name string, fsys vfs.FS) {
		if c, ok := fsys.(io.Closer); ok {
			defer c.Close()
		}
		files := make([]vfs.File, 200)
		for i := range files {
			files[i] = newFile(b, fsys, fmt.Sprint(i), "")
			defer files[i].Close()
		}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i, p := 0, make([]byte, 100); b.Loop(); i++ {
				if _, err := files[i%len(files)].WriteAt(p, 0); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	run("uncached", vfs.OS(b.TempDir()))
	run("hit", vfs.NewCache(vfs.OS(b.TempDir()), 200))
	run("miss", vfs.NewCache(vfs.OS(b.TempDir()), 20))
}
