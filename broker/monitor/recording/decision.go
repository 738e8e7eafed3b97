package recording

// Checksums of a node's outputs and state, which a replay compares with the recorded ones.

import (
	"hash/crc32"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// recordingEnv sits between a node and its Env. It records a checksum of each output and passes the
// output on.
type recordingEnv struct{ recorder *Recorder }

// beginOutput returns the empty coder into which the next output is encoded, until finishOutput records the checksum.
// A coder takes pointers because it can also decode; in this file it only reads the values.
func (e recordingEnv) beginOutput() *coder {
	e.recorder.outputCoder.buf = e.recorder.outputCoder.buf[:0]
	return &e.recorder.outputCoder
}

func (e recordingEnv) finishOutput(k itemKind) {
	e.recorder.appendOutput(k, crc32.Checksum(e.recorder.outputCoder.buf, castagnoli))
}

// Submit implements broker.Disk.
func (e recordingEnv) Submit(j job.Job) {
	e.beginOutput().job(j)
	e.finishOutput(kindJob)
	e.recorder.env.Disk.Submit(j)
}

// job encodes the fields of a job that its checksum covers. For an append, those are the batch headers and
// the options. For any other job they are its key and its description, and the data that the description
// omits.
func (c *coder) job(j job.Job) {
	dir, inner := job.Unwrap(j) // a job may be wrapped with the index of its data directory
	if dir != 0 {
		number(c, &dir)
	}
	switch j := inner.(type) {
	case job.Append:
		c.logID(&j.Log)
		list(c, &j.Batches, func(b *record.Batch) { c.fixed((*b)[:record.HeaderSize]) })
		number(c, &j.SegmentBytes)
		number(c, &j.AppendTime)
		c.boolean(&j.PageCache)
		c.boolean(&j.SkipJournal)
		c.boolean(&j.Fetched)
		c.boolean(&j.ReportUnsynced)
		return
	case job.RaiseStart:
		c.snapshot(&storage.Snapshot{Log: j.Log, Data: j.Deleted, EncodeParts: j.EncodeDeletedParts})
	case job.Reset:
		c.text(&j.Snapshot)
	case job.SaveQuorum:
		list(c, &j.Records, c.quorumRecord)
	case job.BeginCheckpoint:
		list(c, &j.Snapshots, c.snapshot)
	case job.Close:
		list(c, &j.Snapshots, c.snapshot)
	case job.Load:
		c.region(&j.Region)
	}
	const early = false    // the key of the final result, not of one that precedes the sync
	key := keyOf(j, early) // matches a job with its result
	text := j.String()
	c.jobKey(&key)
	c.text(&text)
}

func (c *coder) snapshot(s *storage.Snapshot) {
	c.logID(&s.Log)
	c.bytes(new(s.Bytes()))
}

// Release implements broker.Releaser. It affects only the host, so it is not recorded.
func (e recordingEnv) Release(c broker.Caller) {
	if r, ok := e.recorder.env.Network.(broker.Releaser); ok {
		r.Release(c)
	}
}

// Reply implements broker.Network.
func (e recordingEnv) Reply(to broker.Caller, resp wire.Response) {
	c := e.beginOutput()
	number(c, &to.Conn)
	number(c, &to.Seq)
	c.boolean(&resp.Close)
	c.boolean(&resp.InUse) // a write is still reading the request's buffer
	c.err(&resp.Err)
	number(c, &resp.Offset) // of the metadata log, for a forwarded request
	switch body := resp.Body.(type) {
	case nil:
	case *wire.ShareFetchResponse:
		c.buf = body.AppendTo(c.buf)
		list(c, &body.Regions, c.region)
	case kmsg.Response:
		c.buf = appendRedacted(c.buf, body)
	default: // a Fetch response, which has file regions
		f := &e.recorder.frame
		f.Reset()
		if err := f.Append(0, body); err != nil {
			c.err(&err)
		}
		// A hole is where the host sends records from a file. The checksum covers their position, not their
		// content.
		c.fixed(f.Bytes)
		for i := range f.Holes {
			c.region(&f.Holes[i].Region)
		}
	}
	e.finishOutput(kindResponse)
	e.recorder.env.Network.Reply(to, resp)
}

// SetPeers implements broker.Peers.
func (e recordingEnv) SetPeers(peers []wire.Peer) {
	c := e.beginOutput()
	for _, p := range peers {
		text := p.String()
		c.text(&text)
	}
	e.finishOutput(kindPeers)
	e.recorder.env.Peers.SetPeers(peers)
}

// Call implements broker.Peers.
func (e recordingEnv) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	c := e.beginOutput()
	number(c, &to)
	number(c, &id)
	c.message(req) // the API key, version and body, without credentials
	e.finishOutput(kindCall)
	e.recorder.env.Peers.Call(to, id, req)
}

// Log implements broker.Logger.
func (e recordingEnv) Log(level slog.Level, msg string, attrs ...slog.Attr) {
	c := e.beginOutput()
	number(c, &level)
	c.text(&msg)
	for _, a := range attrs {
		text := a.String()
		c.text(&text)
	}
	e.finishOutput(kindLog)
	e.recorder.env.Log.Log(level, msg, attrs...)
}

// stop implements Env.Stop.
func (r *Recorder) stop(reason error) {
	e := recordingEnv{r}
	e.beginOutput().err(&reason)
	e.finishOutput(kindStop)
	r.stopped = true
	r.env.Stop(reason)
}

// stateChecksum returns a checksum of a node's metadata image, partitions and producer state.
func stateChecksum(n *broker.Node) uint32 {
	var c coder
	image := n.Image().Hash()
	number(&c, &image)
	for _, s := range n.Table().Status() {
		c.logID(&s.Log)
		number(&c, &s.LeaderEpoch)
		number(&c, &s.PartitionEpoch)
		number(&c, &s.LogStart)
		number(&c, &s.HighWatermark)
		number(&c, &s.OnDisk)
		number(&c, &s.LogEnd)
		number(&c, &s.ProducerHash)
		number(&c, &s.Parked) // the number of delayed fetches
	}
	return crc32.Checksum(c.buf, castagnoli)
}
