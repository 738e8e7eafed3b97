package replication

import (
	"errors"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestRehearsalIsComparedWithTheModel(t *testing.T) {
	id := storage.LogID{Partition: 1}
	write := func(base record.Offset, value string) job.Job {
		return job.Append{Write: storage.Write{Log: id, Batches: []record.Batch{batchAt(base, value)}, AppendTime: record.NoTimestamp}}
	}
	save := func(value string) job.Job { return job.SaveQuorum{Records: [][]byte{[]byte(value)}} }
	a, b := write(0, "a"), write(1, "b")
	saved, pending := save("saved"), save("pending")
	for _, test := range []struct {
		name string
		disk []job.Job // what the copy holds; the model has a, b and saved as durable
		want string
	}{
		{"all that is durable", []job.Job{a, b, saved}, ""},
		{"a pending save too", []job.Job{a, b, saved, pending}, ""},
		{"a lost save", []job.Job{a, b, pending}, "the quorum's journal differs"},
		{"an unknown save", []job.Job{a, b, saved, save("other")}, "the quorum's journal differs"},
		{"a lost batch", []job.Job{a, saved}, "a log has the wrong offsets"},
		{"an unknown batch", []job.Job{a, b, write(2, "c"), saved}, "a log has the wrong offsets"},
		{"a changed batch", []job.Job{a, write(1, "c"), saved}, "a batch differs"},
		{"a lost log", []job.Job{saved}, "a log with synced records is gone"},
		{"a marker without a shutdown", []job.Job{a, b, saved, job.Close{}}, "the store reports a clean shutdown"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newFixture(id, history.Partition{Topic: "t", Index: 1})
			f.write(0, batchAt(1, "b"))
			f.leader.process.seenOpen = true
			f.nodes[0].quorum = &quorumModel{}
			f.JobSubmitted(0, saved)
			f.JobDone(0, job.Result{Job: saved})
			f.JobSubmitted(0, pending)

			disk := simdisk.New()
			holder := job.NewHolder(disk, storage.DefaultConfig())
			for _, j := range append([]job.Job{job.Recover{}}, test.disk...) {
				if err := job.Run(holder, []job.Job{j})[0].Err; err != nil {
					t.Fatal(err)
				}
			}
			disk = disk.Kill()
			r := Rehearsal{ReadFile: disk.Peek}
			_, r.Recovered, r.Err = storage.Open(disk, storage.DefaultConfig())
			f.Rehearsed(0, &r)
			switch v := f.First(); {
			case v == nil && test.want != "":
				t.Errorf("no violation, want %q", test.want)
			case v != nil && (test.want == "" || !strings.HasPrefix(v.Text, test.want)):
				t.Errorf("got %q, want %q", v.Text, test.want)
			}
		})
	}
}

func TestRehearsalMustOpenTheStore(t *testing.T) {
	c := New(1)
	c.Rehearsed(0, &Rehearsal{Err: errors.New("corrupt checkpoint")})
	if v := c.First(); v == nil || v.Check != CheckRehearsal {
		t.Errorf("got %+v", v)
	}
}
