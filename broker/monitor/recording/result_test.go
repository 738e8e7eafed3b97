package recording

import (
	"bytes"
	"hash/crc32"
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// fullResult has a different value in every field.
func fullResult(t *testing.T, log storage.LogID) job.Result {
	batch := record.NewBuilder().Append(1, nil, []byte("v")).Build(record.Options{})
	description, err := storage.DescribeBatches([]record.Batch{batch})
	if err != nil {
		t.Fatal(err)
	}
	view, err := storage.MemoryView(log, "segment", description, batch)
	if err != nil {
		t.Fatal(err)
	}
	return job.Result{
		View: view, Export: storage.Export{View: view.From(1)}, Batch: batch, Batches: []record.Batch{batch},
		Recovered: &storage.Recovered{Groups: 1}, Snapshot: []byte{2}, After: []storage.BatchInfo{{LastOffset: 3}},
		Region: storage.Region{Pos: 4}, Aborted: []storage.AbortedTxn{{First: 5}}, Found: storage.TimestampOffset{Offset: 6},
		Records: []codec.Entry{{Offset: 7}}, TxnBatches: []job.TxnBatch{{Base: 8}}, Next: 9, Bytes: 10,
		Progress: storage.CompactionProgress{ReadBytes: 11}, Space: vfs.Space{Free: 12}, Repair: storage.RepairProgress{To: 13},
		Copy: storage.Copy{ReachEpoch: 14}, Invalid: []job.InvalidRecord{{Index: 15}}, Reuse: storage.ReuseStatus{Bytes: 16},
		Schemas: &job.SchemaReport{Missing: []job.SchemaRef{{ID: 17}}}, Listed: &storage.BatchList{Base: 18},
		Copied: &job.CopiedRecords{Handled: 19},
	}
}

// The specs of the released jobs decide how their results are recorded. A new job need not be listed.
func TestResultsKeepTheirEncoding(t *testing.T) {
	log := storage.LogID{Partition: 1}
	write := storage.Write{Log: log}
	jobs := []job.Job{
		job.Recover{}, job.Append{Write: write}, job.Truncate{Log: log}, job.Reset{Log: log}, job.RaiseStart{Log: log},
		job.Delete{Log: log}, job.Roll{Log: log}, job.Resume{Log: log}, job.Flush{}, job.Space{},
		job.BeginCheckpoint{}, job.FinishCheckpoint{}, job.Close{}, job.SaveQuorum{},
		job.Compact{Log: log}, job.Swap{Log: log}, job.StopCompaction{}, job.CopyTail{Log: log}, job.Split{Log: log},
		job.Patch{Log: log}, job.Rewrite{Log: log}, job.SwapRewrite{Log: log}, job.StopRewrite{},
		job.Export{Ticket: 1, Log: log}, job.CopyIn{Ticket: 2, Write: write}, job.Import{Ticket: 3, Log: log},
		job.ReadBatches{Ticket: 4}, job.Read{Ticket: 5}, job.Lookup{Ticket: 6}, job.Load{Ticket: 7}, job.Scrub{Ticket: 8},
		job.Recompress{Ticket: 9}, job.FindInvalid{Ticket: 10}, job.FindExpired{Ticket: 11}, job.Inspect{Ticket: 12},
		job.ReadCopy{Ticket: 13}, job.ListBatches{Ticket: 14}, job.CopyRecords{Ticket: 15}, job.CheckSchemas{Ticket: 16},
	}
	newCoder := func() *coder { return &coder{views: map[storage.LogID]storage.View{}, jobs: new(pendingJobs)} }
	encoder, decoder, reencoder := newCoder(), newCoder(), newCoder()
	decoder.decoding = true
	result := fullResult(t, log)
	for _, j := range jobs {
		for _, err := range []error{nil, storage.ErrGone} {
			result.Job, result.Err = j, err
			start := len(encoder.buf)
			encoder.result(&result)

			var decoded job.Result
			decoder.buf = encoder.buf[start:]
			decoder.jobs.add(j)
			decoder.result(&decoded)
			reencoder.result(&decoded)
			if decoder.malformed || !bytes.Equal(reencoder.buf, encoder.buf) {
				t.Fatalf("%T with error %v: %x became %x", j, err, encoder.buf[start:], reencoder.buf[start:])
			}
		}
	}
	if got, want := crc32.ChecksumIEEE(encoder.buf), uint32(0xe5f163d9); got != want {
		t.Errorf("checksum of the encodings is %#x, want %#x", got, want)
	}
}
