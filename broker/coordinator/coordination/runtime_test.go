package coordination

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/scripttest"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// script drives the toy coordinator of node 1 over real logs. Key "b" belongs to
// partition 0 and key "a" to partition 1. Each line of input is a command:
//
//	lead PARTITION NODE   elect a leader
//	load [UNCOMMITTED]    serve the outstanding reads, a batch at a time
//	request COMMAND...    send one request
//	commit SEQ, fail SEQ  finish an append
//	respond SEQ [COUNT]   echo a call, or its first COUNT commands
//	drop SEQ              fail a call
//	garbage PARTITION     append an unreadable record
//	lease MS, advance MS
type script struct {
	t      *testing.T
	rt     *Runtime
	image  metadata.Image
	at     EventTime
	out    Output
	store  *job.Holder
	views  [2]storage.View
	reads  []Read
	calls  map[uint64]*toyRequest
	epoch  int32
	caller uint64
	text   strings.Builder
}

var toyTopic = metadata.TopicID{7}

func newScript(t *testing.T) *script {
	s := &script{t: t, store: job.NewHolder(simdisk.New(), storage.DefaultConfig()), calls: map[uint64]*toyRequest{}}
	s.run(job.Recover{})
	return s
}

func TestScripts(t *testing.T) {
	scripttest.Walk(t, "testdata", func(t *testing.T, path string) {
		s := newScript(t)
		s.rt = New(Definition{
			Topic: "toy",
			NewShard: func(int32, record.LeaderEpoch, metadata.Image) Shard {
				return &toyShard{records: map[string][]string{}}
			},
			Route: func(kmsg.Request) Route { return toyRoute },
		}, Config{Timeout: 5 * time.Second, LoadBytes: 1, RetryDelay: 100 * time.Millisecond, MaxReloadDelay: time.Second}, 1)
		s.apply(&metadata.AddTopic{ID: toyTopic, Name: "toy"}, s.leader(0, 2), s.leader(1, 2))
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			s.text.Reset()
			for line := range strings.Lines(d.Input) {
				s.command(strings.Fields(line))
				s.drain()
			}
			return s.text.String()
		})
		if n := len(s.rt.inFlight) + len(s.rt.calls.inFlight) + len(s.rt.calls.queues); n > 0 {
			t.Errorf("the runtime still tracks %d operations", n)
		}
	})
}

func (s *script) command(words []string) {
	arg := func(i, fallback int) int {
		if i >= len(words) {
			return fallback
		}
		n, err := strconv.Atoi(words[i])
		if err != nil {
			s.t.Fatal(err)
		}
		return n
	}
	switch words[0] {
	case "lead":
		s.epoch++
		s.apply(s.leader(arg(1, 0), arg(2, 1)))
	case "load":
		s.load(record.Offset(arg(1, 0)))
	case "request":
		s.caller++
		s.rt.HandleRequest(wire.Caller{Conn: 1, Seq: s.caller}, &wire.Request{Body: &toyRequest{Groups: words[1:]}}, s.at, &s.out)
	case "commit":
		s.rt.AppendDone(uint64(arg(1, 0)), nil, s.at, &s.out)
	case "fail":
		s.rt.AppendDone(uint64(arg(1, 0)), errors.New("not enough replicas"), s.at, &s.out)
	case "respond":
		commands := s.calls[uint64(arg(1, 0))].Groups
		s.rt.CallDone(uint64(arg(1, 0)), toyReply(commands[:arg(2, len(commands))]...), nil, s.at, &s.out)
	case "drop":
		s.rt.CallDone(uint64(arg(1, 0)), nil, errors.New("disconnected"), s.at, &s.out)
	case "garbage":
		s.append(int32(arg(1, 0)), record.NewBuilder().Append(1, nil, nil).Build(record.Options{}))
	case "lease":
		s.rt.SetLeaseEnd(s.at.Now.Add(time.Duration(arg(1, 0))*time.Millisecond), s.at, &s.out)
	case "advance":
		s.at.Now = s.at.Now.Add(time.Duration(arg(1, 0)) * time.Millisecond)
		for s.rt.NextWake() <= s.at.Now {
			s.rt.Wake(s.at, &s.out)
		}
	default:
		s.t.Fatalf("unknown command %q", words)
	}
}

func (s *script) leader(index, node int) metadata.Record {
	nodes := []metadata.NodeID{1, 2}
	return &metadata.Partition{
		Topic: toyTopic, Index: int32(index), Replicas: nodes, ISR: nodes, Leader: metadata.NodeID(node),
		LeaderEpoch: record.LeaderEpoch(s.epoch), Epoch: metadata.PartitionEpoch(s.epoch),
	}
}

func (s *script) apply(records ...metadata.Record) {
	image, delta, err := metadata.Apply(s.image, s.image.Offset()+1, records)
	if err != nil {
		s.t.Fatal(err)
	}
	s.image = image
	s.rt.SetImage(image, delta, s.at, &s.out)
}

func (s *script) run(j job.Job) job.Result {
	res := job.Run(s.store, []job.Job{j})[0]
	if res.Err != nil {
		s.t.Fatal(res.Err)
	}
	return res
}

func (s *script) append(index int32, b record.Batch) {
	b.Assign(s.views[index].End(), 0)
	var a job.Append
	a.AppendTime = record.NoTimestamp
	a.Log, a.Batches = storage.LogID{Topic: toyTopic, Partition: index}, []record.Batch{b}
	s.views[index] = s.run(a).View
}

func (s *script) load(uncommitted record.Offset) {
	for len(s.reads) > 0 {
		r, view := s.reads[0], s.views[s.reads[0].Index]
		s.reads = s.reads[1:]
		res := ReadResult{Committed: view.End() - uncommitted, End: view.End()}
		if r.From < res.Committed {
			res.Region = s.run(job.Read{View: view, From: r.From, Limit: res.Committed, MaxBytes: int64(r.MaxBytes)}).Region
		}
		s.rt.ReadDone(r.Seq, res, nil, s.at, &s.out)
		for _, l := range s.out.Loads {
			s.rt.LoadDone(uint64(l.Ticket), s.run(l), s.at, &s.out)
		}
		s.drain()
	}
}

func (s *script) drain() {
	out := s.out
	s.out, s.reads = Output{}, slices.Concat(s.reads, out.Reads)
	for _, a := range out.Appends {
		s.append(a.Index, a.Batch)
		fmt.Fprintf(&s.text, "append %d to partition %d\n", a.Seq, a.Index)
	}
	for _, c := range out.Calls {
		s.calls[c.Seq] = c.Request.(*toyRequest)
		fmt.Fprintf(&s.text, "call %d to node %d: %v\n", c.Seq, c.To, s.calls[c.Seq].Groups)
	}
	for _, r := range out.Replies {
		fmt.Fprintf(&s.text, "reply %d:", r.Caller.Seq)
		for _, g := range r.Response.Body.(*toyResponse).Groups {
			if g.ErrorCode != 0 {
				g.Group = kerr.TypedErrorForCode(g.ErrorCode).Message
			}
			s.text.WriteString(" " + g.Group)
		}
		s.text.WriteString("\n")
	}
	for _, l := range out.LogEntries {
		fmt.Fprintf(&s.text, "%v %s\n", l.Level, l.Text)
	}
}
