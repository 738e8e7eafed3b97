package backend

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// A Delete removes empty directories, which a concurrent Put may be about to use.
func TestConcurrentWritersLeaveNoFiles(t *testing.T) {
	s := dirStore{ctx: t.Context(), root: t.TempDir()}
	var writers sync.WaitGroup
	for i := range 3 {
		writers.Go(func() {
			key := fmt.Sprintf("a/b/%d", i)
			for range 30 {
				if err := objstore.PutBytes(s, key, []byte("x")); err != nil {
					t.Error(err)
				}
				if err := s.Delete(key); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	if left, _ := filepath.Glob(s.root + "/*/*"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestPutRemovesAbandonedFiles(t *testing.T) {
	s := dirStore{ctx: t.Context(), root: t.TempDir()}
	abandoned, inUse := s.path(tempDir+"/old"), s.path(tempDir+"/new")
	os.Mkdir(s.path(tempDir), 0o750)
	os.WriteFile(abandoned, nil, 0o640)
	os.WriteFile(inUse, nil, 0o640)
	os.Chtimes(abandoned, time.Time{}, time.Now().Add(-2*abandonedAfter))
	if err := objstore.PutBytes(s, "a", nil); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(s.path(tempDir + "/*")); len(left) != 1 || left[0] != inUse {
		t.Errorf("temporary files: %v", left)
	}
	if objects, err := objstore.ListAll(s, ""); len(objects) != 1 || err != nil {
		t.Errorf("listed %v, %v", objects, err)
	}
}
