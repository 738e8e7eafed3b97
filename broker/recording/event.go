package recording

// The encoding of events. Each method of coder both encodes and decodes, depending on coder.decoding.
// The function number codes an integer, and list a slice. A recording needs every field that the node may
// read, so these methods only enumerate fields; the declarations of the types say what each one means.

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/backup/backupwire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// kindOf returns the item kind of an event.
func kindOf(ev broker.Event) itemKind {
	switch ev.(type) {
	case broker.Request:
		return kindRequest
	case broker.JobDone:
		return kindResult
	case broker.ObjectDone:
		return kindObjectResult
	case broker.Wake:
		return kindWake
	case broker.ConnClosed:
		return kindConnClosed
	case broker.PeerReply:
		return kindPeerReply
	case broker.PeerDown:
		return kindPeerDown
	case broker.ReadFailed:
		return kindReadFailed
	}
	return kindShutdown
}

// event encodes ev, or decodes an event of kind k into it. When decoding, the type assertions fail and yield
// a zero event to fill in.
func (c *coder) event(k itemKind, ev *broker.Event) {
	switch k {
	case kindRequest:
		e, _ := (*ev).(broker.Request)
		c.request(&e)
		if c.decoding {
			*ev = e
		}
	case kindResult:
		e, _ := (*ev).(broker.JobDone)
		c.result(&e.Result)
		if c.decoding {
			*ev = e
		}
	case kindObjectResult:
		e, _ := (*ev).(broker.ObjectDone)
		c.objectResult(&e.Result)
		*ev = e
	case kindWake:
		*ev = broker.Wake{}
	case kindConnClosed:
		e, _ := (*ev).(broker.ConnClosed)
		number(c, &e.Conn)
		*ev = e
	case kindPeerReply:
		e, _ := (*ev).(broker.PeerReply)
		c.peerReply(&e)
		if c.decoding {
			*ev = e
		}
	case kindPeerDown:
		e, _ := (*ev).(broker.PeerDown)
		number(c, &e.Peer)
		*ev = e
	case kindReadFailed:
		e, _ := (*ev).(broker.ReadFailed)
		if c.decoding {
			e.RegionError = new(storage.RegionError)
		}
		c.regionError(e.RegionError)
		*ev = e
	case kindShutdown:
		*ev = broker.Shutdown{}
	default:
		c.fail()
	}
}

func (c *coder) request(r *broker.Request) {
	number(c, &r.Caller.Conn)
	number(c, &r.Caller.Seq)
	number(c, &r.Correlation)
	number(c, &r.Size)
	c.origin(r)
	c.requestBody(&r.Body)
	list(c, &r.Produce, func(e *wire.ProduceEntry) {
		// An entry has either a valid batch, with what validation found out about it, or an error.
		c.err(&e.Err)
		if e.Err == nil {
			c.batch(&e.Batch)
			number(c, &e.Facts.MinTimestamp)
			number(c, &e.Facts.MaxTimestamp)
			number(c, &e.Facts.NullKey)
			number(c, &e.Sizes.PayloadBytes)
			number(c, &e.Sizes.MaxRecordBytes)
			// A request that restores a backup may have several batches for a partition.
			if req, ok := r.Body.(*kmsg.ProduceRequest); ok && backupwire.Restore.In(&req.UnknownTags) {
				list(c, &e.Restored, c.batch)
			}
		} else {
			// Unframed means that the error concerns the request and not a batch.
			c.boolean(&e.Unframed)
		}
	})
}

// origin identifies the client of a request. It is usually that of the previous request.
type origin struct {
	clientID  string
	context   wire.RequestContext
	peer      metadata.NodeID
	forwarded bool
	host      string
	port      int32
}

// origin codes a flag that says whether r has the origin of the previous request, and the fields only if it
// has not.
func (c *coder) origin(r *broker.Request) {
	o := origin{r.ClientID, r.Context(), r.Peer, r.Forwarded, r.Host, r.Port}
	same := o == c.lastOrigin
	c.boolean(&same)
	if !same {
		c.text(&o.clientID)
		c.text(&o.context.Listener)
		c.text(&o.context.ClientHost)
		c.text((*string)(&o.context.Principal))
		number(c, &o.peer)
		c.boolean(&o.forwarded)
		c.text(&o.host)
		number(c, &o.port)
		c.lastOrigin = o
	}
	if c.decoding {
		r.ClientID = c.lastOrigin.clientID
		r.Listener = c.lastOrigin.context.Listener
		r.ClientHost = c.lastOrigin.context.ClientHost
		r.Principal = c.lastOrigin.context.Principal
		r.Peer = c.lastOrigin.peer
		r.Forwarded = c.lastOrigin.forwarded
		r.Host = c.lastOrigin.host
		r.Port = c.lastOrigin.port
	}
}

// message is the interface that Kafka requests and responses share.
type message interface {
	Key() int16
	GetVersion() int16
	AppendTo([]byte) []byte
}

// message encodes or decodes a message's API key, version and body, without credentials. It returns them.
func (c *coder) message(m message) (key, version int16, encoded []byte) {
	if !c.decoding {
		key, version = m.Key(), m.GetVersion()
		c.scratch = appendRedacted(c.scratch[:0], m)
		encoded = c.scratch
	}
	number(c, &key)
	number(c, &version)
	c.bytes(&encoded)
	return key, version, encoded
}

// requestBody codes a Kafka request.
func (c *coder) requestBody(body *kmsg.Request) {
	key, version, encoded := c.message(*body)
	if c.decoding && !c.malformed {
		var err error
		if *body, err = wire.ReadBody(key, version, encoded); err != nil {
			c.fail()
		}
	}
}

// response codes a Kafka response.
func (c *coder) response(resp *kmsg.Response) {
	key, version, encoded := c.message(*resp)
	if !c.decoding || c.malformed {
		return
	}
	*resp = kmsg.ResponseForKey(key)
	if private := new(wire.AlterRemoteLogResponse); key == private.Key() { // pawl's own API, which kmsg does not know
		*resp = private
	}
	if *resp == nil {
		c.fail()
		return
	}
	(*resp).SetVersion(version)
	if err := (*resp).ReadFrom(encoded); err != nil {
		c.fail()
	}
}

// The kinds of response in a peer's reply.
const (
	responseNone    = iota
	responseKafka   // a kmsg.Response
	responseFetched // a *wire.Fetched: a Fetch response, of which only the batch headers are kept
)

func (c *coder) peerReply(r *broker.PeerReply) {
	number(c, &r.From)
	number(c, &r.Call)
	c.err(&r.Err)
	responseKind := responseNone
	resp, isKafka := r.Response.(kmsg.Response)
	fetched, isFetched := r.Response.(*wire.Fetched)
	switch {
	case isKafka:
		responseKind = responseKafka
	case isFetched:
		responseKind = responseFetched
	}
	number(c, &responseKind) // when decoding, this sets it to the recorded kind
	switch responseKind {
	case responseNone:
	case responseKafka:
		c.response(&resp)
		r.Response = resp
	case responseFetched:
		if c.decoding {
			fetched = new(wire.Fetched)
		}
		c.fetched(fetched)
		r.Response = fetched
	default:
		c.fail()
	}
}

// fetched codes the Fetch response that a follower gets from a leader. Compaction has three offsets that say how
// far the leader's log is compacted.
func (c *coder) fetched(f *wire.Fetched) {
	number(c, &f.ErrorCode)
	number(c, &f.SessionID)
	number(c, &f.Size)
	list(c, &f.Partitions, func(p *wire.FetchedPartition) {
		c.fixed(p.Topic[:])
		number(c, &p.Index)
		c.err(&p.Err)
		number(c, &p.HighWatermark)
		number(c, &p.LogStart)
		number(c, &p.Diverging.Epoch)
		number(c, &p.Diverging.End)
		number(c, &p.Leader)
		number(c, &p.LeaderEpoch)
		list(c, &p.Batches, c.batch)
		c.err(&p.Bad) // set if the bytes after Batches are corrupt
		number(c, &p.Compaction.Clean)
		number(c, &p.Compaction.Purged)
		number(c, &p.Compaction.Reach)
		c.followerStart(&p.Start)
	})
}

func (c *coder) followerStart(p **wire.FollowerStart) {
	present := *p != nil
	c.boolean(&present)
	if !present {
		return
	}
	if c.decoding {
		*p = new(wire.FollowerStart)
	}
	number(c, &(*p).Offset)
	c.bytes(&(*p).Producers)
}

// result codes the result of a job: its error, and the fields that this type of job sets. The job is recorded
// only by its key (see jobKey), since the replayed node submits it again.
func (c *coder) result(r *job.Result) {
	// An Append may have two results: an Early one when its batches are readable, and then the final one.
	key := keyOf(job.In(r.Dir, r.Job), r.Early)
	c.jobKey(&key)
	if c.decoding {
		// Find the job among those that the replayed node has submitted.
		r.Job = c.jobs.take(key)
		r.Dir = key.dir
		r.Early = key.early
		if r.Job == nil {
			c.fail()
			return
		}
	}
	c.err(&r.Err)
	switch j := r.Job.(type) {
	case job.Recover:
		c.recovered(&r.Recovered)
	case job.Append:
		c.view(j.Log, &r.View)
	case job.Truncate:
		c.view(j.Log, &r.View)
		c.bytes(&r.Snapshot)
		list(c, &r.After, c.batchInfo) // the batches appended after Snapshot was taken
	case job.Reset:
		c.view(j.Log, &r.View)
	case job.RaiseStart:
		c.view(j.Log, &r.View)
	case job.Delete:
		delete(c.views, j.Log) // views are coded relative to the log's previous one
	case job.Read:
		c.region(&r.Region)
		list(c, &r.Aborted, func(a *storage.AbortedTxn) {
			number(c, &a.Producer)
			number(c, &a.First)
			number(c, &a.Marker)
		})
	case job.Lookup:
		number(c, &r.Found.Offset)
		number(c, &r.Found.Timestamp)
		number(c, &r.Found.Epoch)
	case job.Load:
		list(c, &r.Records, c.entry)
		number(c, &r.Next)
		list(c, &r.TxnBatches, c.txnBatch)
	case job.Roll:
		c.view(j.Log, &r.View)
	case job.Swap:
		c.view(j.Log, &r.View)
	case job.Split:
		c.view(j.Log, &r.View)
	case job.FindExpired:
		number(c, &r.Next)
	case job.Compact, job.CopyTail:
		number(c, &r.Progress.ReadBytes)
		number(c, &r.Progress.WrittenBytes)
		c.boolean(&r.Progress.Swap)
		c.boolean(&r.Progress.Done)
	case job.Scrub:
		number(c, &r.Next)
		number(c, &r.Bytes)
	case job.Inspect, job.Rewrite:
		c.repairProgress(&r.Repair)
	case job.Patch:
		c.view(j.Log, &r.View)
		c.repairProgress(&r.Repair)
	case job.SwapRewrite:
		c.view(j.Log, &r.View)
	case job.ReadCopy:
		c.repairCopy(&r.Copy)
	case job.Recompress:
		number(c, &r.Bytes)
		hasBatch := r.Batch != nil
		c.boolean(&hasBatch)
		if hasBatch {
			c.batch(&r.Batch)
		}
	case job.FindInvalid:
		list(c, &r.Invalid, func(e *job.InvalidRecord) {
			number(c, &e.Index)
			c.boolean(&e.NullKey)
			number(c, &e.Timestamp)
		})
	case job.CheckSchemas:
		if r.Err == nil {
			c.schemaReport(&r.Schemas)
		}
	case job.ReadBatches:
		list(c, &r.Batches, c.batch)
	case job.ListBatches:
		if r.Err == nil {
			c.batchList(&r.Listed)
		}
	case job.CopyRecords:
		if r.Err == nil {
			c.copiedRecords(r)
		}
	case job.Export:
		c.view(j.Log, &r.Export.View)
	case job.Import:
		c.view(j.Log, &r.View)
	case job.Space:
		number(c, &r.Space.Total)
		number(c, &r.Space.Free)
	case job.BeginCheckpoint, job.FinishCheckpoint:
		number(c, &r.Bytes)
		number(c, &r.Reuse.Bytes)
		number(c, &r.Reuse.Since)
	}
}

func (c *coder) schemaReport(p **job.SchemaReport) {
	if c.decoding {
		*p = new(job.SchemaReport)
	}
	list(c, &(*p).Missing, func(ref *job.SchemaRef) {
		c.boolean(&ref.Key)
		c.boolean(&ref.ByGUID)
		number(c, &ref.ID)
		c.fixed(ref.GUID[:])
	})
	list(c, &(*p).Rejected, func(r *job.RejectedRecord) {
		number(c, &r.Index)
		c.text(&r.Reason)
	})
}

func (c *coder) batchList(p **storage.BatchList) {
	if c.decoding {
		*p = new(storage.BatchList)
	}
	l := *p
	c.region(&l.Region)
	number(c, &l.Base)
	list(c, &l.Batches, func(b *storage.ListedBatch) {
		number(c, &b.Next)
		number(c, &b.Size)
		c.boolean(&b.Empty)
		c.boolean(&b.Aborted)
	})
}

func (c *coder) copiedRecords(r *job.Result) {
	if c.decoding {
		r.Copied = new(job.CopiedRecords)
	}
	number(c, &r.Copied.Handled)
	number(c, &r.Copied.Missing)
	number(c, &r.Copied.NullKey)
	number(c, &r.Copied.Oversized)
	number(c, &r.Copied.PayloadBytes)
	hasBatch := r.Batch != nil
	c.boolean(&hasBatch)
	if hasBatch {
		c.batch(&r.Batch)
	}
}

func (c *coder) repairProgress(p *storage.RepairProgress) {
	number(c, &p.Next)
	number(c, &p.From)
	number(c, &p.To)
	c.boolean(&p.Rewrite)
	c.boolean(&p.Swap)
	c.boolean(&p.Unrepairable)
	number(c, &p.CopiedBytes)
	number(c, &p.WrittenBytes)
}

// repairCopy codes the batches that a ReadCopy job has read to repair another replica. Only their length is
// recorded, and they decode as zeros.
func (c *coder) repairCopy(p *storage.Copy) {
	n := len(p.Batches)
	number(c, &n)
	if c.decoding && (n < 0 || n > wire.MaxPlainFrame) {
		c.fail()
	} else if c.decoding {
		p.Batches = make([]byte, n)
	}
	number(c, &p.Compaction.Clean)
	number(c, &p.Compaction.Purged)
	number(c, &p.Compaction.Reach)
	number(c, &p.ReachEpoch)
}

// recovered codes the result of storage recovery at startup, which may be nil.
func (c *coder) recovered(p **storage.Recovered) {
	present := *p != nil
	c.boolean(&present)
	if !present {
		return
	}
	if c.decoding {
		*p = new(storage.Recovered)
	}
	r := *p
	list(c, &r.Logs, func(l *storage.RecoveredLog) {
		c.logID(&l.ID)
		c.view(l.ID, &l.View)
		c.bytes(&l.Snapshot)
		list(c, &l.After, c.batchInfo)
		c.optionalDamage(&l.Damage)
		c.boolean(&l.Unread)
		c.boolean(&l.TailLost)
		c.boolean(&l.Incomplete)
	})
	list(c, &r.Quorum, c.quorumRecord)
	c.optionalDamage(&r.QuorumDamage)
	c.text(&r.QuorumBackup)
	c.optionalDamage(&r.SalvageCause)
	c.text(&r.SalvageDir)
	c.boolean(&r.Clean)
	number(c, &r.Groups) // the commit groups replayed from the journal
	number(c, &r.Bytes)
	number(c, &r.Spares)
	c.boolean(&r.Missing) // the directory was empty
}

func (c *coder) batchInfo(b *storage.BatchInfo) {
	number(c, &b.BaseOffset)
	number(c, &b.LastOffset)
	number(c, &b.ProducerID)
	number(c, &b.ProducerEpoch)
	number(c, &b.BaseSequence)
	number(c, &b.MaxTimestamp)
	number(c, &b.Attributes)
	c.boolean(&b.Transactional)
	c.boolean(&b.IsMarker)
	if b.IsMarker {
		c.boolean(&b.Marker.Commit)
		number(c, &b.Marker.CoordinatorEpoch)
		number(c, &b.Marker.Decision)
	}
}

func (c *coder) txnBatch(b *job.TxnBatch) {
	number(c, &b.Base)
	number(c, &b.Next)
	number(c, &b.ProducerID)
	number(c, &b.ProducerEpoch)
	c.boolean(&b.Control)
}

func (c *coder) entry(e *codec.Entry) {
	number(c, &e.Offset)
	number(c, &e.Timestamp)
	c.record(&e.Record)
}

func (c *coder) record(r *record.Record) {
	number(c, &r.Attributes)
	number(c, &r.OffsetDelta)
	number(c, &r.TimestampDelta)
	c.bytes(&r.Key)
	c.bytes(&r.Value)
	number(c, &r.HeaderCount)
	c.bytes(&r.RawHeaders)
}
