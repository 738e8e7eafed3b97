package recording

// The encoding of events. Each method of coder both encodes and decodes, depending on coder.reading.

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// kindOf returns the item kind of an event.
func kindOf(ev broker.Event) kind {
	switch ev.(type) {
	case broker.Request:
		return kindRequest
	case broker.JobDone:
		return kindResult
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
func (c *coder) event(k kind, ev *broker.Event) {
	switch k {
	case kindRequest:
		e, _ := (*ev).(broker.Request)
		c.request(&e)
		if c.reading {
			*ev = e
		}
	case kindResult:
		e, _ := (*ev).(broker.JobDone)
		c.result(&e.Result)
		if c.reading {
			*ev = e
		}
	case kindWake:
		*ev = broker.Wake{}
	case kindConnClosed:
		e, _ := (*ev).(broker.ConnClosed)
		number(c, &e.Conn)
		*ev = e
	case kindPeerReply:
		e, _ := (*ev).(broker.PeerReply)
		c.peerReply(&e)
		if c.reading {
			*ev = e
		}
	case kindPeerDown:
		e, _ := (*ev).(broker.PeerDown)
		number(c, &e.Peer)
		*ev = e
	case kindReadFailed:
		e, _ := (*ev).(broker.ReadFailed)
		if c.reading {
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
	c.body(&r.Body)
	list(c, &r.Produce, func(e *wire.ProduceEntry) {
		// An entry has either a valid batch, with what validation found out about it, or an error.
		if c.err(&e.Err); e.Err == nil {
			c.batch(&e.Batch)
			number(c, &e.Facts.MinTimestamp)
			number(c, &e.Facts.MaxTimestamp)
			number(c, &e.Facts.NullKey)
			number(c, &e.Sizes.PayloadBytes)
			number(c, &e.Sizes.MaxRecordBytes)
		} else {
			c.flag(&e.Unframed)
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

// origin codes a flag that says whether r has the origin of the previous request, c.from, and the fields only
// if it has not.
func (c *coder) origin(r *broker.Request) {
	o := origin{r.ClientID, r.Context(), r.Peer, r.Forwarded, r.Host, r.Port}
	same := o == c.from
	if c.flag(&same); !same {
		c.text(&o.clientID)
		c.text(&o.context.Listener)
		c.text(&o.context.ClientHost)
		c.text((*string)(&o.context.Principal))
		number(c, &o.peer)
		c.flag(&o.forwarded)
		c.text(&o.host)
		number(c, &o.port)
		c.from = o
	}
	if c.reading {
		r.Listener, r.ClientHost, r.Principal = c.from.context.Listener, c.from.context.ClientHost, c.from.context.Principal
		r.ClientID, r.Peer, r.Forwarded, r.Host, r.Port = c.from.clientID, c.from.peer, c.from.forwarded, c.from.host, c.from.port
	}
}

// message is the interface that Kafka requests and responses share.
type message interface {
	Key() int16
	GetVersion() int16
	AppendTo([]byte) []byte
}

// head encodes or decodes a message's API key, version and body, without credentials. It returns them.
func (c *coder) head(m message) (key, version int16, p []byte) {
	if !c.reading {
		key, version = m.Key(), m.GetVersion()
		c.scratch = appendRedacted(c.scratch[:0], m)
		p = c.scratch
	}
	number(c, &key)
	number(c, &version)
	c.bytes(&p)
	return key, version, p
}

// body codes a Kafka request.
func (c *coder) body(body *kmsg.Request) {
	key, version, p := c.head(*body)
	if c.reading && !c.bad {
		var err error
		if *body, err = wire.ReadBody(key, version, p); err != nil {
			c.fail()
		}
	}
}

// response codes a Kafka response.
func (c *coder) response(resp *kmsg.Response) {
	key, version, p := c.head(*resp)
	if !c.reading || c.bad {
		return
	}
	if *resp = kmsg.ResponseForKey(key); *resp == nil {
		c.fail()
		return
	}
	(*resp).SetVersion(version)
	if (*resp).ReadFrom(p) != nil {
		c.fail()
	}
}

// The kinds of response in a peer's reply.
const (
	noResponse = iota
	aResponse  // a kmsg.Response
	aFetched   // a *wire.Fetched: a Fetch response, of which only the batch headers are kept
)

func (c *coder) peerReply(r *broker.PeerReply) {
	number(c, &r.From)
	number(c, &r.Call)
	c.err(&r.Err)
	what := noResponse
	resp, ok := r.Response.(kmsg.Response)
	fetched, isFetched := r.Response.(*wire.Fetched)
	switch {
	case ok:
		what = aResponse
	case isFetched:
		what = aFetched
	}
	// When decoding, number sets the variable to the recorded kind before the switch tests it.
	switch number(c, &what); what {
	case noResponse:
	case aResponse:
		c.response(&resp)
		r.Response = resp
	case aFetched:
		if c.reading {
			fetched = new(wire.Fetched)
		}
		c.fetched(fetched)
		r.Response = fetched
	default:
		c.fail()
	}
}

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
		c.err(&p.Bad)
		number(c, &p.Compaction.Clean)
		number(c, &p.Compaction.Purged)
		number(c, &p.Compaction.Reach)
	})
}

// result codes the result of a job: its error, and the fields that this type of job sets. The job is recorded
// only by its key (see jobKey), since the replayed node submits it again.
func (c *coder) result(r *job.Result) {
	key := keyOf(job.In(r.Dir, r.Job), r.Early)
	c.jobKey(&key)
	if c.reading {
		// Find the job among those that the replayed node has submitted.
		if r.Job, r.Dir, r.Early = c.jobs.take(key), key.dir, key.early; r.Job == nil {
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
		list(c, &r.After, c.batchInfo)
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
		c.flag(&r.Progress.Swap)
		c.flag(&r.Progress.Done)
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
		kept := r.Batch != nil
		if c.flag(&kept); kept {
			c.batch(&r.Batch)
		}
	case job.FindInvalid:
		list(c, &r.Invalid, func(e *job.InvalidRecord) {
			number(c, &e.Index)
			c.flag(&e.NullKey)
			number(c, &e.Timestamp)
		})
	case job.ReadBatches:
		list(c, &r.Batches, c.batch)
	case job.Export:
		c.view(j.Log, &r.Export.View)
	case job.Import:
		c.view(j.Log, &r.View)
	case job.Space:
		number(c, &r.Space.Total)
		number(c, &r.Space.Free)
	case job.BeginCheckpoint:
		number(c, &r.Bytes)
	}
}

func (c *coder) repairProgress(p *storage.RepairProgress) {
	number(c, &p.Next)
	number(c, &p.From)
	number(c, &p.To)
	c.flag(&p.Rewrite)
	c.flag(&p.Swap)
	c.flag(&p.Unrepairable)
	number(c, &p.CopiedBytes)
	number(c, &p.WrittenBytes)
}

// repairCopy codes the batches that a ReadCopy job has read to repair another replica. Only their length is
// recorded, and they decode as zeros.
func (c *coder) repairCopy(p *storage.Copy) {
	n := len(p.Batches)
	if number(c, &n); c.reading && (n < 0 || n > wire.MaxPlainFrame) {
		c.fail()
	} else if c.reading {
		p.Batches = make([]byte, n)
	}
	number(c, &p.Compaction.Clean)
	number(c, &p.Compaction.Purged)
	number(c, &p.Compaction.Reach)
	number(c, &p.ReachEpoch)
}

// recovered codes the result of storage recovery at startup, which may be nil.
func (c *coder) recovered(p **storage.Recovered) {
	there := *p != nil
	if c.flag(&there); !there {
		return
	}
	if c.reading {
		*p = new(storage.Recovered)
	}
	r := *p
	list(c, &r.Logs, func(l *storage.RecoveredLog) {
		c.log(&l.ID)
		c.view(l.ID, &l.View)
		c.bytes(&l.Snapshot)
		list(c, &l.After, c.batchInfo)
		damaged := l.Damage != nil
		if c.flag(&damaged); damaged {
			if c.reading {
				l.Damage = new(storage.DamageError)
			}
			c.damage(l.Damage)
			c.flag(&l.Incomplete)
		}
	})
	list(c, &r.Quorum, c.quorumRecord)
	replaced := r.QuorumDamage != nil
	if c.flag(&replaced); replaced {
		if c.reading {
			r.QuorumDamage = new(storage.DamageError)
		}
		c.damage(r.QuorumDamage)
		c.text(&r.QuorumBackup)
	}
	c.flag(&r.Clean)
	number(c, &r.Groups)
	number(c, &r.Bytes)
	c.flag(&r.Missing)
}

func (c *coder) batchInfo(b *storage.BatchInfo) {
	number(c, &b.BaseOffset)
	number(c, &b.LastOffset)
	number(c, &b.ProducerID)
	number(c, &b.ProducerEpoch)
	number(c, &b.BaseSequence)
	number(c, &b.MaxTimestamp)
	number(c, &b.Attributes)
	c.flag(&b.Transactional)
	if c.flag(&b.IsMarker); b.IsMarker {
		c.flag(&b.Marker.Commit)
		number(c, &b.Marker.CoordinatorEpoch)
		number(c, &b.Marker.Decision)
	}
}

func (c *coder) txnBatch(b *job.TxnBatch) {
	number(c, &b.Base)
	number(c, &b.Next)
	number(c, &b.ProducerID)
	number(c, &b.ProducerEpoch)
	c.flag(&b.Control)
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
