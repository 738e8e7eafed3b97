package recording

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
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
			// A request of a restore or a link may have several batches for a partition.
			_, fromLink := linkwire.FenceOf(r.Body)
			if req, ok := r.Body.(*kmsg.ProduceRequest); ok && (fromLink || backupwire.Restore.In(&req.UnknownTags)) {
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
	responseNone     = iota
	responseKafka    // a kmsg.Response
	responseFetched  // a *wire.Fetched: a Fetch response, of which only the batch headers are kept
	responseStreamed // the same, followed by the fields of streams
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
		responseKind = responseStreamed
	}
	number(c, &responseKind) // when decoding, this sets it to the recorded kind
	switch responseKind {
	case responseNone:
	case responseKafka:
		c.response(&resp)
		r.Response = resp
	case responseFetched, responseStreamed:
		if c.decoding {
			fetched = new(wire.Fetched)
		}
		c.fetched(fetched)
		if responseKind == responseStreamed {
			c.streamed(fetched)
		}
		r.Response = fetched
	default:
		c.fail()
	}
}

// fetched codes the Fetch response that a follower gets from a leader.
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
		c.compaction(&p.Compaction)
		number(c, &p.ExpiredBelow)
		if optional(c, &p.Start) {
			number(c, &p.Start.Offset)
			c.bytes(&p.Start.Producers)
		}
	})
}

func (c *coder) streamed(f *wire.Fetched) {
	number(c, &f.RecordBytes)
	c.boolean(&f.Partial)
	c.boolean(&f.MayStream)
	for i := range f.Partitions {
		c.boolean(&f.Partitions[i].Held)
	}
}
