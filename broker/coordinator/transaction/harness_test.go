package transaction

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// harness runs a coordinator of one partition on node 1, with its log in memory. Topic
// "t" has partitions 0 and 1 on node 2 and partition 2 on node 3.
type harness struct {
	t           interface{ Fatalf(string, ...any) }
	coordinator *Coordinator
	rt          *coordination.Runtime
	out         coordination.Output
	image       metadata.Image
	at          eventTime
	epoch       int32
	unclean     int32 // the epoch of the last unclean election
	uncompacted bool  // a load reads every record

	log       []codec.Entry
	committed int                     // records of log
	appends   []coordination.Append   // uncommitted
	calls     []coordination.PeerCall // unanswered
	lines     []coordination.LogEntry
	waiting   map[uint64]func(kmsg.Response)
	lastSeq   uint64

	lastID record.ProducerID
	noIDs  bool
}

var stateTopic, offsetsTopic, dataTopic = metadata.TopicID{1}, metadata.TopicID{2}, metadata.TopicID{3}

func newHarness(t interface{ Fatalf(string, ...any) }) *harness {
	h := &harness{t: t, waiting: map[uint64]func(kmsg.Response){}, at: eventTime{Wall: 1_000_000}}
	h.coordinator = &Coordinator{
		Config: Config{MaxTimeout: 15 * time.Minute, TimeoutCheckInterval: time.Second, IDExpiration: time.Hour, ExpiryCheckInterval: time.Minute, MaxEpoch: MaxEpoch},
		NewProducerID: func() (record.ProducerID, bool) {
			if !h.noIDs {
				h.lastID++
			}
			return h.lastID, !h.noIDs
		},
	}
	h.rt = coordination.New(h.coordinator.Definition(), coordination.Config{Timeout: 5 * time.Second, RetryDelay: time.Second}, 1)
	h.rt.SetLeaseEnd(clock.Never, h.at, &h.out)
	h.apply(&metadata.AddTopic{ID: stateTopic, Name: metadata.TransactionState}, h.leader(stateTopic, 0, 1),
		&metadata.AddTopic{ID: offsetsTopic, Name: metadata.ConsumerOffsets}, h.leader(offsetsTopic, 0, 2),
		&metadata.AddTopic{ID: dataTopic, Name: "t"}, h.leader(dataTopic, 0, 2), h.leader(dataTopic, 1, 2), h.leader(dataTopic, 2, 3))
	return h
}

func (h *harness) leader(topic metadata.TopicID, index int32, node metadata.NodeID) metadata.Record {
	nodes := []metadata.NodeID{1, 2, 3}
	return &metadata.Partition{
		Topic: topic, Index: index, Replicas: nodes, ISR: nodes, Leader: node,
		LeaderEpoch: record.LeaderEpoch(h.epoch), Epoch: metadata.PartitionEpoch(h.epoch), UncleanEpoch: record.LeaderEpoch(h.unclean),
	}
}

func (h *harness) apply(records ...metadata.Record) {
	image, delta, err := metadata.Apply(h.image, h.image.Offset()+1, records)
	if err != nil {
		h.t.Fatalf("%v", err)
	}
	h.image = image
	h.epoch++
	h.rt.SetImage(image, delta, h.at, &h.out)
	h.drain()
}

// compacted returns the last record of each key that has no tombstone.
func (h *harness) compacted() []codec.Entry {
	last := map[string]record.Offset{}
	for _, e := range h.log {
		last[string(e.Key)] = e.Offset
	}
	return slices.DeleteFunc(slices.Clone(h.log), func(e codec.Entry) bool { return e.Value == nil || last[string(e.Key)] != e.Offset })
}

func (h *harness) drain() {
	for !h.out.Empty() {
		out, end := h.out, record.Offset(len(h.log))
		h.out = coordination.Output{}
		for _, r := range out.Reads {
			h.rt.ReadDone(r.Seq, coordination.ReadResult{Committed: end, End: end, Region: storage.Region{Len: int64(end)}}, nil, h.at, &h.out)
		}
		for _, l := range out.Loads {
			records := h.log
			if !h.uncompacted {
				records = h.compacted()
			}
			h.rt.LoadDone(uint64(l.Ticket), job.Result{Records: records, Next: end}, h.at, &h.out)
		}
		for _, a := range out.Appends {
			a.Batch.Assign(record.Offset(len(h.log)), 0)
			for e, err := range codec.Records(a.Batch, 1<<20) {
				if h.log = append(h.log, e); err != nil {
					h.t.Fatalf("%v", err)
				}
			}
		}
		h.appends, h.calls, h.lines = append(h.appends, out.Appends...), append(h.calls, out.Calls...), append(h.lines, out.LogEntries...)
		for _, r := range out.Replies {
			h.waiting[r.Caller.Seq](r.Response.Body.(kmsg.Response))
			delete(h.waiting, r.Caller.Seq)
		}
	}
}

func (h *harness) request(req kmsg.Request, done func(kmsg.Response)) {
	h.lastSeq++
	h.waiting[h.lastSeq] = done
	h.rt.HandleRequest(wire.Caller{Seq: h.lastSeq}, &wire.Request{Body: req}, h.at, &h.out)
	h.drain()
}

// commit commits the oldest append, and reports whether there was one.
func (h *harness) commit() bool {
	if len(h.appends) == 0 {
		return false
	}
	a := h.appends[0]
	h.appends, h.committed = h.appends[1:], int(a.Batch.NextOffset())
	h.rt.AppendDone(a.Seq, nil, h.at, &h.out)
	h.drain()
	return true
}

// respond gives every partition of the i-th outstanding call the same result.
func (h *harness) respond(i int, err error) {
	c := h.calls[i]
	h.calls = slices.Delete(h.calls, i, i+1)
	if errors.Is(err, wire.ErrPeerGone) {
		h.rt.CallDone(c.Seq, nil, err, h.at, &h.out)
	} else {
		h.rt.CallDone(c.Seq, wire.ErrorResponse(c.Request, err), nil, h.at, &h.out)
	}
	h.drain()
}

// settle commits all appends and writes all markers.
func (h *harness) settle() {
	for h.commit() || len(h.calls) > 0 {
		if len(h.calls) > 0 {
			h.respond(0, nil)
		}
	}
}

// failOver begins a new coordinator epoch in which some uncommitted appends survive.
func (h *harness) failOver(surviving int) {
	if surviving > 0 {
		h.committed = int(h.appends[surviving-1].Batch.NextOffset())
	}
	h.log, h.appends = h.log[:h.committed], nil
	h.apply(h.leader(stateTopic, 0, 1))
}

func (h *harness) advance(d time.Duration) {
	h.at.Now, h.at.Wall = h.at.Now.Add(d), h.at.Wall+record.Timestamp(d.Milliseconds())
	for h.rt.NextWake() <= h.at.Now {
		h.rt.Wake(h.at, &h.out)
	}
	h.drain()
}

func (h *harness) shard() *shard {
	active, _ := h.rt.Locate("")
	return active.Shard.(*shard)
}

func initRequest(id string, p Producer, version int16, timeoutMillis int32) kmsg.Request {
	return &kmsg.InitProducerIDRequest{Version: version, TransactionalID: &id, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch), TransactionTimeoutMillis: timeoutMillis}
}

func endRequest(id string, p Producer, version int16, commit bool) kmsg.Request {
	return &kmsg.EndTxnRequest{Version: version, TransactionalID: id, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch), Commit: commit}
}

func (h *harness) addRequest(c TxnRef, version int16, indexes ...int32) kmsg.Request {
	if version < batchedAddVersion {
		return &addRequest{
			Version: version, TransactionalID: c.TransactionalID, ProducerID: int64(c.Producer.ID), ProducerEpoch: int16(c.Producer.Epoch),
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: indexes}},
		}
	}
	var partitions []Partition
	for _, i := range indexes {
		partitions = append(partitions, Partition{"t", i})
	}
	return verifyRequest(h.image, c, partitions)
}

// outcome returns a response's error codes, and its producer if it has one.
func outcome(resp kmsg.Response) (codes []int16, p Producer) {
	switch r := resp.(type) {
	case *kmsg.InitProducerIDResponse:
		return []int16{r.ErrorCode}, producerOf(r.ProducerID, r.ProducerEpoch)
	case *kmsg.EndTxnResponse:
		return []int16{r.ErrorCode}, producerOf(r.ProducerID, r.ProducerEpoch)
	case *kmsg.AddOffsetsToTxnResponse:
		codes = append(codes, r.ErrorCode)
	case *addResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
		for _, t := range r.Transactions {
			for _, p := range t.Topics[0].Partitions {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	return codes, noProducer
}
