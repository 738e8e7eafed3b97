package host

import (
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// blockedSyncs is a file system whose syncs of segments report the file's size, and then wait for release.
type blockedSyncs struct {
	vfs.FS
	started chan int64
	release chan struct{}
}

func (b blockedSyncs) SyncFiles(files []vfs.File) error {
	size, err := files[0].Size()
	if err != nil {
		return err
	}
	b.started <- size
	<-b.release
	return b.FS.SyncFiles(files)
}

// Each group is written, and its sync started, while the syncs of all earlier groups are blocked.
func TestLaterGroupsAreWrittenAndSyncedDuringASync(t *testing.T) {
	const groups = job.MaxLargeInFlightCommits + 1
	files := vfs.NewCache(vfs.OS(t.TempDir()), 16)
	defer files.Close()
	disk := blockedSyncs{FS: files, started: make(chan int64, groups), release: make(chan struct{})}
	storeConfig := storage.DefaultConfig()
	runner := RunnerOf(job.NewHolder(disk, storeConfig))
	if err := runner.Run([]job.Job{job.Recover{}})[0].Err; err != nil {
		t.Fatal(err)
	}
	cfg := config(t)
	cfg.Run, cfg.Begin = runner.Run, runner.Begin
	newBatch := func() record.Batch {
		return record.NewBuilder().Append(1, nil, make([]byte, storeConfig.LargeAppend)).Build(record.Options{})
	}

	var submitted, committed int32
	h := start(cfg, func(no *node, ev broker.Event) {
		switch ev := ev.(type) {
		case broker.ConnClosed: // stands for a produce request
			batch := newBatch()
			batch.Assign(0, 0)
			no.env.Disk.Submit(job.Append{Write: storage.Write{
				Log: storage.LogID{Partition: submitted}, Batches: []record.Batch{batch}, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp,
			}})
			submitted++
		case broker.JobDone:
			select {
			case <-disk.release:
			default:
				t.Error("a group was committed before its sync")
			}
			if ev.Err != nil {
				t.Errorf("append %d failed: %v", committed, ev.Err)
			}
			if log := ev.Job.(job.Append).Log; log.Partition != committed {
				t.Errorf("result %d is out of order: it is of log %v", committed, log)
			}
			committed++
			if committed == groups {
				no.env.Stop(nil)
			}
		}
	})
	for i := range groups {
		h.Post(broker.ConnClosed{})
		if size, want := <-disk.started, int64(len(newBatch())); size != want {
			t.Errorf("group %d syncs a segment of %d bytes, want %d", i, size, want)
		}
	}
	close(disk.release)
	if err := h.Wait(); err != nil {
		t.Fatal(err)
	}
}
