package groupnode

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/scripttest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

var topicID = metadata.TopicID{7}

// story is a coordinator and the log of its only partition, which has no other writer.
type story struct {
	t     *testing.T
	c     *coordination.Runtime
	image metadata.Image
	now   time.Duration
	seq   uint64
	log   []codec.Entry // every appended record
	calls map[string]uint64
	sb    strings.Builder
}

func newRuntime(cfg group.Config) *coordination.Runtime {
	limits := coordination.Config{Timeout: 5 * time.Second, LoadBytes: 5 << 20, RetryDelay: loadRetryDelay}
	return coordination.New(group.Definition(cfg, rand.New(rand.NewPCG(1, 2))), limits, 1)
}

func TestStories(t *testing.T) {
	scripttest.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &story{t: t, calls: map[string]uint64{}}
		s.c = newRuntime(group.DefaultConfig())
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.sb.Reset()
			var out coordination.Output
			s.command(d, &out)
			s.print(&out)
			return s.sb.String()
		})
	})
}

func (s *story) at() group.EventTime {
	return group.EventTime{Now: clock.Instant(s.now), Wall: record.Timestamp(1_000_000 + s.now.Milliseconds())}
}

func (s *story) command(d *datadriven.TestData, out *coordination.Output) {
	num := func(key string, value int64) int64 {
		d.MaybeScanArgs(s.t, key, &value)
		return value
	}
	switch d.Cmd {
	case "lead": // leader= epoch=
		leader, epoch := metadata.NodeID(num("node", 1)), record.LeaderEpoch(num("epoch", 0))
		var records []metadata.Record
		if _, ok := s.image.Topic(metadata.ConsumerOffsets); !ok {
			records = append(records, &metadata.AddTopic{ID: topicID, Name: metadata.ConsumerOffsets}, &metadata.AddTopic{ID: metadata.TopicID{1}, Name: "t"})
			for i := range int32(num("partitions", 1)) {
				records = append(records, &metadata.Partition{Topic: metadata.TopicID{1}, Index: i, Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1})
			}
		}
		records = append(records, &metadata.Partition{Topic: topicID, Replicas: []metadata.NodeID{1, 2}, ISR: []metadata.NodeID{1, 2}, Leader: leader,
			LeaderEpoch: epoch, Epoch: metadata.PartitionEpoch(num("state", int64(epoch)))})
		s.apply(records, out)
	case "delete-topic":
		s.apply([]metadata.Record{&metadata.RemoveTopic{ID: topicID}}, out)
	case "lease":
		s.c.SetLeaseEnd(clock.Instant(s.now+time.Duration(num("ms", 500))*time.Millisecond), s.at(), out)
	case "pass":
		s.pass(time.Duration(num("ms", 0))*time.Millisecond, out)
	case "fetched": // completes a fetch of the committed log
		end := int64(len(s.log))
		from := num("from", 0)
		f := coordination.ReadResult{Start: record.Offset(num("start", 0)), Committed: record.Offset(num("committed", end)), End: record.Offset(num("end", end))}
		if int64(f.Committed) > from {
			f.Region.Len = int64(f.Committed) - from
		}
		s.c.ReadDone(s.calls["fetch"], f, s.error(d), s.at(), out)
	case "loaded":
		to := num("to", int64(len(s.log)))
		var some []codec.Entry
		if err := s.error(d); err == nil {
			some = s.log[num("from", 0):to]
		}
		seq := s.calls["load"]
		s.c.LoadDone(seq, job.Result{Job: job.Load{Ticket: job.Ticket(seq)}, Records: some, Err: s.error(d)}, s.at(), out)
	case "appended":
		seq := uint64(num("seq", int64(s.calls["append"])))
		s.c.AppendDone(seq, s.error(d), s.at(), out)
	case "failed": // fails a fetch
		s.c.ReadDone(s.calls["fetch"], coordination.ReadResult{}, errors.New("gone"), s.at(), out)
	case "batches": // sets the batch size limit
		cfg := group.DefaultConfig()
		cfg.MaxRecordBytes = int(num("bytes", 0))
		// The limit is the higher of MaxRecordBytes and the topic's max.message.bytes.
		broker, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "message.max.bytes", Value: fmt.Sprint(cfg.MaxRecordBytes)}})
		if err != nil {
			s.t.Fatal(err)
		}
		cfg.Broker = broker
		s.c = newRuntime(cfg)
	case "delete":
		req := kmsg.NewPtrDeleteGroupsRequest()
		req.Groups = []string{s.group(d)}
		s.ask(req, out)
	case "commit":
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = int32(num("partition", 0)), num("offset", 0)
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic, topic.Partitions = "t", append(topic.Partitions, part)
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group, req.Generation = 8, s.group(d), -1
		req.Topics = append(req.Topics, topic)
		s.ask(req, out)
	case "committed":
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version = 8
		for g := range strings.SplitSeq(s.group(d), ",") {
			part := kmsg.NewOffsetFetchRequestGroup()
			part.Group = g
			part.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}
			req.Groups = append(req.Groups, part)
		}
		s.ask(req, out)
	case "list":
		s.ask(kmsg.NewPtrListGroupsRequest(), out)
	case "join":
		req := kmsg.NewPtrJoinGroupRequest()
		req.Version, req.Group = 7, s.group(d)
		s.ask(req, out)
	case "sync":
		req := kmsg.NewPtrSyncGroupRequest()
		req.Group = s.group(d)
		s.ask(req, out)
	case "heartbeat":
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group = s.group(d)
		s.ask(req, out)
	default:
		d.Fatalf(s.t, "unknown command %s", d.Cmd)
	}
}

func (s *story) group(d *datadriven.TestData) string {
	g := "g"
	d.MaybeScanArgs(s.t, "group", &g)
	if g == "none" {
		return ""
	}
	return g
}

func (s *story) error(d *datadriven.TestData) error {
	var name string
	d.MaybeScanArgs(s.t, "err", &name)
	switch name {
	case "":
		return nil
	case "gone":
		return storage.ErrGone
	case "not-leader":
		return wire.ErrNotCoordinator
	}
	return errors.New(name)
}

func (s *story) apply(records []metadata.Record, out *coordination.Output) {
	next, delta, err := metadata.Apply(s.image, s.image.Offset()+1, records)
	if err != nil {
		s.t.Fatal(err)
	}
	s.image = next
	s.c.SetImage(next, delta, s.at(), out)
}

func (s *story) ask(req kmsg.Request, out *coordination.Output) {
	s.seq++
	s.c.HandleRequest(wire.Caller{Conn: 1, Seq: s.seq}, &wire.Request{Body: req, Peer: wire.NoPeer}, s.at(), out)
}

func (s *story) pass(d time.Duration, out *coordination.Output) {
	until := s.now + d
	for next := s.c.NextWake(); next <= clock.Instant(until); next = s.c.NextWake() {
		s.now = max(s.now, time.Duration(next))
		s.c.Wake(s.at(), out)
	}
	s.now = until
}

// print prints the coordinator's output, and adds its appends to the log.
func (s *story) print(out *coordination.Output) {
	for _, f := range out.Reads {
		s.calls["fetch"] = f.Seq
		fmt.Fprintf(&s.sb, "fetch partition=%d epoch=%d from=%d\n", f.Index, f.Epoch, f.From)
	}
	for _, l := range out.Loads {
		s.calls["load"] = uint64(l.Ticket)
		fmt.Fprintf(&s.sb, "load %d bytes\n", l.Region.Len)
	}
	for _, a := range out.Appends {
		s.calls["append"] = a.Seq
		fmt.Fprintf(&s.sb, "append seq=%d partition=%d records=%d\n", a.Seq, a.Index, a.Batch.Count())
		a.Batch.Assign(record.Offset(len(s.log)), 0)
		for e, err := range codec.Records(a.Batch, 1<<20) {
			if err != nil {
				s.t.Fatal(err)
			}
			s.log = append(s.log, e)
		}
	}
	for _, r := range out.Replies {
		fmt.Fprintf(&s.sb, "reply %d: %s\n", r.Caller.Seq, said(r.Response.Body))
	}
	for _, l := range out.LogEntries {
		fmt.Fprintf(&s.sb, "%v: %s %v\n", l.Level, l.Text, l.Attrs)
	}
}

func said(body wire.Body) string {
	switch b := body.(type) {
	case *kmsg.OffsetCommitResponse:
		return fmt.Sprintf("committed error=%d", b.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.OffsetFetchResponse:
		var parts []string
		for _, g := range b.Groups {
			text := fmt.Sprintf("%s error=%d", g.Group, g.ErrorCode)
			for _, t := range g.Topics {
				text += fmt.Sprintf(" at %d", t.Partitions[0].Offset)
			}
			parts = append(parts, text)
		}
		return strings.Join(parts, "; ")
	case *kmsg.DeleteGroupsResponse:
		return fmt.Sprintf("deleted error=%d", b.Groups[0].ErrorCode)
	case *kmsg.ListGroupsResponse:
		return fmt.Sprintf("groups=%d error=%d", len(b.Groups), b.ErrorCode)
	case *kmsg.JoinGroupResponse:
		return fmt.Sprintf("join error=%d", b.ErrorCode)
	case *kmsg.SyncGroupResponse:
		return fmt.Sprintf("sync error=%d", b.ErrorCode)
	case *kmsg.HeartbeatResponse:
		return fmt.Sprintf("heartbeat error=%d", b.ErrorCode)
	}
	return fmt.Sprintf("%T", body)
}
