package job_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// written is a job.Load of all of a log that has these batches.
func written(t *testing.T, batches ...record.Batch) job.Load {
	t.Helper()
	h := job.NewHolder(simdisk.New(), storage.DefaultConfig())
	jobs := []job.Job{job.Recover{}}
	next := record.Offset(0)
	for _, b := range batches {
		a := appendJob(0, 0)
		b.Assign(next, 0)
		a.Batches, next = []record.Batch{b}, b.NextOffset()
		jobs = append(jobs, a)
	}
	var view storage.View
	for _, r := range job.Run(h, jobs) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		view = r.View
	}
	r := job.Run(h, []job.Job{job.Read{View: view, From: 0, Limit: next, MaxBytes: 1 << 20}})[0]
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	return job.Load{Region: r.Region, MaxBytes: 1 << 20}
}

// set changes a byte of what is to be loaded.
func set(t *testing.T, j job.Load, at int64, to byte) {
	t.Helper()
	if _, err := j.Region.File.WriteAt([]byte{to}, j.Region.Pos+at); err != nil {
		t.Fatal(err)
	}
}

func load(j job.Load) ([]codec.Entry, error) {
	r := job.Run(job.NewHolder(simdisk.New(), storage.DefaultConfig()), []job.Job{job.Recover{}, j})[1]
	return r.Records, r.Err
}

func TestLoadReadsRecords(t *testing.T) {
	two := record.NewBuilder().Append(1, []byte("a"), []byte("1")).Append(1, []byte("b"), nil)
	marker := record.NewBuilder().Append(1, []byte{0, 0, 0, 1}, make([]byte, 6)).Build(record.Options{
		Control: true, Transactional: true, Producer: &record.Producer{ID: 1, BaseSequence: record.NoSequence}})
	packed, err := record.NewBuilder().Append(1, []byte("c"), make([]byte, 1000)).Compressed(record.Options{}, 2, codec.Compress)
	if err != nil {
		t.Fatal(err)
	}
	j := written(t, two.Build(record.Options{}), marker, packed)
	j.From = 1 // which the first batch holds
	got, err := load(j)
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 3 || string(got[0].Key) != "a" || string(got[0].Value) != "1" || got[1].Offset != 1 || got[1].Value != nil ||
		got[2].Offset != 3 || string(got[2].Key) != "c" || len(got[2].Value) != 1000 {
		t.Errorf("%+v", got)
	}
}

func TestLoadSaysWhatIsWrong(t *testing.T) {
	batch := func() record.Batch {
		return record.NewBuilder().Append(1, []byte("k"), make([]byte, 100)).Build(record.Options{})
	}
	j := written(t, batch(), batch(), batch())
	size := j.Region.Len / 3
	damaged := func(what string, j job.Load, pos int64) {
		t.Helper()
		var bad *storage.RegionError
		var damage *storage.CorruptionError
		if got, err := load(j); !errors.As(err, &bad) || bad.Region != j.Region || !errors.As(err, &damage) ||
			damage.Pos != pos || !strings.HasPrefix(damage.File, "logs/") || got != nil {
			t.Errorf("%s: %d records, %v, want damage at %d", what, len(got), err, pos)
		}
	}

	// Nothing but their order protects the offsets of batches.
	for i := range int64(3) {
		lowest := i*size + 7 // byte of the base offset
		for _, wrong := range []byte{byte(i) + 1, byte(i) ^ 4} {
			set(t, j, lowest, wrong)
			damaged(fmt.Sprintf("batch %d is at %d", i, wrong), j, i*size)
		}
		set(t, j, lowest, byte(i))
	}
	if got, err := load(j); len(got) != 3 {
		t.Fatalf("%d records, %v", len(got), err)
	}
	late := j
	late.From = 1
	damaged("the first batch ends before what was asked for", late, 0)
	set(t, j, j.Region.Len-1, 1)
	damaged("bytes that have changed", j, 2*size)
	half := j
	half.Region.Len--
	damaged("half a batch", half, 2*size)
	packed, err := record.NewBuilder().Append(1, nil, make([]byte, 1000)).Compressed(record.Options{}, 2, codec.Compress)
	if err != nil {
		t.Fatal(err)
	}
	large := written(t, packed)
	large.MaxBytes = 999
	damaged("more than is allowed", large, 0)
	if err := j.Region.File.Truncate(j.Region.Pos + 10); err != nil {
		t.Fatal(err)
	}
	if _, err := load(j); !errors.Is(err, storage.ErrGone) || errors.As(err, new(*storage.RegionError)) {
		t.Errorf("a file that is shorter by now: %v", err)
	}
}
