package recording

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// desk is the smallest host: jobs run when they are asked to.
type desk struct {
	node    *broker.Node
	step    func(broker.Event)
	holder  *job.Holder
	jobs    []job.Job
	seq     uint64
	now     clock.Instant
	stopped bool
}

// newDesk starts a node that serves, with a topic "t" of some partitions. It is recorded
// unless w is nil.
func newDesk(tb testing.TB, w io.Writer, partitions int32) *desk {
	cfg := broker.DefaultConfig(1, "recorded")
	var err error
	if cfg.Broker, err = metadata.NewBrokerConfig([]metadata.Config{{Name: "auto.create.topics.enable", Value: "false"}}); err != nil {
		tb.Fatal(err)
	}
	d := &desk{holder: job.NewHolder(simdisk.New(), storage.DefaultConfig())}
	env := broker.Env{Clock: d, Disk: d, Network: d, Log: d, Rand: rand.New(rand.NewPCG(1, 2)), Stop: func(error) { d.stopped = true }}
	if w == nil {
		d.node = broker.New(cfg, env)
		d.step = d.node.Step
	} else {
		r := New(w, cfg, env)
		d.node, d.step = r.Node, r.Step
	}
	for range 20 { // recover, win the election, register
		d.run()
		if d.now += 1000; d.node.NextWake() <= d.now {
			d.step(broker.Wake{})
		}
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 5
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", partitions, 1
	req.Topics = append(req.Topics, topic)
	d.request(wire.Request{Body: req})
	if got := d.node.Image().PartitionCount(); got != int(partitions) {
		tb.Fatalf("%d partitions", got)
	}
	return d
}

func (d *desk) Now() clock.Instant                   { return d.now }
func (d *desk) Wall() record.Timestamp               { return 1_700_000_000_000 + record.Timestamp(d.now/1e6) }
func (d *desk) Submit(j job.Job)                     { d.jobs = append(d.jobs, j) }
func (d *desk) Reply(broker.Caller, wire.Response)   {}
func (d *desk) Log(slog.Level, string, ...slog.Attr) {}

func (d *desk) request(r wire.Request) {
	r.Peer = wire.NoPeer
	d.step(broker.Request{Caller: broker.Caller{Conn: 1, Seq: d.seq}, Request: r, Host: "h", Port: 9092})
	d.seq++
	d.run()
}

// run does every job that was submitted.
func (d *desk) run() {
	for len(d.jobs) > 0 && !d.stopped {
		jobs := d.jobs
		d.jobs = nil
		for _, r := range job.Run(d.holder, jobs) {
			d.step(broker.JobDone{Result: r})
		}
	}
}

func produce(partition int32, value string) wire.Request {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, 30_000
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition = partition
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
	b := record.NewBuilder().Append(1_700_000_000_000, nil, []byte(value)).Build(record.Options{})
	return wire.Request{Body: req, Produce: []wire.ProduceEntry{{
		Batch: b, Facts: record.Facts{MinTimestamp: 1_700_000_000_000, MaxTimestamp: 1_700_000_000_000, NullKey: -1}}}}
}

func fetch() wire.Request {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.SessionEpoch = 12, 1<<20, -1
	p := kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return wire.Request{Body: req}
}

// pages are what was written, one Write each.
type pages [][]byte

func (p *pages) Write(b []byte) (int, error) {
	*p = append(*p, bytes.Clone(b))
	return len(b), nil
}

// session is a recording of a node that serves a little and stops; and of what it makes of an
// event after that, if there is to be one.
func session(tb testing.TB, after broker.Event) (written pages) {
	d := newDesk(tb, &written, 2)
	for range 3 {
		d.request(produce(0, "private"))
		d.request(fetch())
	}
	d.request(produce(7, "to nowhere"))
	d.step(broker.Shutdown{})
	d.run()
	if !d.stopped {
		tb.Fatal("it does not stop")
	}
	if after != nil {
		defer func() { recover() }()
		d.step(after)
	}
	return written
}

func (p pages) replay() (Outcome, error) {
	return Replay(bytes.NewReader(AppendBlock(nil, bytes.Join(p, nil))), nil)
}

func TestANodeDecidesTheSameAgain(t *testing.T) {
	p := session(t, nil)
	o, err := p.replay()
	if err != nil || o.Events != len(p)-1 || o.States != 2 || o.End != "the node shut down cleanly" {
		t.Errorf("%+v, %v", o, err)
	}
	if bytes.Contains(bytes.Join(p, nil), []byte("private")) {
		t.Error("a record is in the recording")
	}
}

func TestAnotherDecisionIsNamed(t *testing.T) {
	p := session(t, nil)
	at := len(p) - 4 // the rejected produce, before the shutdown and its two jobs
	last := p[at]
	last[len(last)-1]++
	o, err := p.replay()
	if !errors.Is(err, ErrDiffers) || !strings.Contains(err.Error(), "decision 0 is a different response: response conn=1 ") || o.Events != at-1 {
		t.Errorf("after %d events of %d: %v", o.Events, len(p)-1, err)
	}
	last[len(last)-outputSize] = byte(kindJob)
	if _, err := p.replay(); err == nil || !strings.Contains(err.Error(), "decision 0 was job, is response") {
		t.Error(err)
	}
	p[at] = last[:len(last)-outputSize]
	if _, err := p.replay(); err == nil || !strings.Contains(err.Error(), "decision 0 was nothing, is response") {
		t.Error(err)
	}
}

func TestACrashIsTheSameAgain(t *testing.T) {
	o, err := session(t, broker.Wake{}).replay()
	if err != nil || o.End != "the node crashed: assertion failed: broker: event after the node stopped" {
		t.Errorf("%+v, %v", o, err)
	}
}

func TestAResultOfNoJobIsRefused(t *testing.T) {
	if _, err := session(t, broker.JobDone{Result: job.Result{Job: job.Recover{}}}).replay(); !errors.Is(err, ErrMalformed) {
		t.Error(err)
	}
}

// inTwo is a file of two blocks, and where the second begins.
func (p pages) inTwo() (file []byte, second int) {
	file = AppendBlock(nil, bytes.Join(p[:len(p)/2], nil))
	return AppendBlock(file, bytes.Join(p[len(p)/2:], nil)), len(file)
}

func TestARecordingIsGoodUpToWhereItIsTorn(t *testing.T) {
	p := session(t, nil)
	file, second := p.inTwo()
	torn := fmt.Sprintf("the node was killed or is still running; its last block, at byte %d, is torn", second)
	for n, want := range map[int]Outcome{ //pawl:unordered each by itself
		0:             {End: "the node was killed or is still running"},
		second - 1:    {End: "the node was killed or is still running; its last block, at byte 0, is torn"},
		second:        {End: "the node was killed or is still running", Events: len(p)/2 - 1},
		second + 3:    {End: torn, Events: len(p)/2 - 1},
		second + 20:   {End: torn, Events: len(p)/2 - 1},
		len(file) - 1: {End: torn, Events: len(p)/2 - 1},
	} {
		if o, err := Replay(bytes.NewReader(file[:n]), nil); err != nil || o.Events != want.Events || o.End != want.End {
			t.Errorf("%d of %d bytes: %d events, %s, %v", n, len(file), o.Events, o.End, err)
		}
	}
}

func TestDamageIsSaidWithItsPlace(t *testing.T) {
	p := session(t, nil)
	file, second := p.inTwo()
	for at := range file {
		file[at] ^= 0x10
		block, events := 0, 0
		if at >= second {
			block, events = second, len(p)/2-1
		}
		o, err := Replay(bytes.NewReader(file), nil)
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), fmt.Sprintf("block at byte %d", block)) || o.Events != events {
			t.Fatalf("byte %d of %d is another: %d events, %v", at, len(file), o.Events, err)
		}
		file[at] ^= 0x10
	}
}

// BenchmarkProduce is what a produce costs the loop, as in package broker.
func BenchmarkProduce(b *testing.B) {
	for name, w := range map[string]io.Writer{"plain": nil, "recorded": io.Discard} { //pawl:unordered each by itself
		b.Run(name, func(b *testing.B) {
			const partitions = 1000
			d := newDesk(b, w, partitions)
			requests := make([]broker.Event, partitions)
			for i := range requests {
				requests[i] = broker.Request{Request: produce(int32(i), "v")}
			}
			b.ReportAllocs()
			for n := 1; b.Loop(); n++ {
				if d.step(requests[n%partitions]); n%16 > 0 {
					continue
				}
				jobs := d.jobs
				d.jobs = nil
				for _, j := range jobs {
					if _, ok := j.(job.Append); ok { // the disk's answer, without the disk
						d.step(broker.JobDone{Result: job.Result{Job: j}})
					}
				}
			}
		})
	}
}

func TestErrorsAnswerTheSameQuestions(t *testing.T) {
	damage := &storage.CorruptionError{File: "f", Pos: 7, What: "w"}
	region := &storage.RegionError{Region: storage.Region{Pos: 3, Len: 4}, Err: syscall.EIO}
	for _, want := range []error{
		nil, storage.ErrNoSpace, fmt.Errorf("append: %w", storage.ErrNotNext), errors.Join(damage, storage.ErrGone), region,
		fmt.Errorf("%w: 8", record.ErrMagic), wire.ErrPeerGone, wire.ErrNotSent, errors.New("anything"),
	} {
		w := coder{}
		w.err(&want)
		r, got := coder{buf: w.buf, decoding: true}, error(nil)
		r.err(&got)
		if r.malformed || len(r.buf) > 0 || (got == nil) != (want == nil) {
			t.Fatalf("%v became %v", want, got)
		}
		if want == nil {
			continue
		}
		if got.Error() != want.Error() || wire.Code(got) != wire.Code(want) {
			t.Errorf("%v, code %d, became %v, code %d", want, wire.Code(want), got, wire.Code(got))
		}
		for _, known := range sentinels {
			if errors.Is(got, known) != errors.Is(want, known) {
				t.Errorf("%v: is %v", want, known)
			}
		}
		var a, b *storage.CorruptionError
		if errors.As(got, &a) != errors.As(want, &b) || a != nil && *a != *b {
			t.Errorf("%v: %v, %v", want, a, b)
		}
		var c, d *storage.RegionError
		if errors.As(got, &c) != errors.As(want, &d) || c != nil && c.Region != d.Region {
			t.Errorf("%v: %v, %v", want, c, d)
		}
	}
}

func TestTheHeadHasTheWholeConfiguration(t *testing.T) {
	cfg := broker.DefaultConfig(3, "c")
	cfg.Controllers = []wire.Peer{{ID: 1, Host: "h", Port: 2}}
	cfg.Rack, cfg.Port = "r", 9
	set := []metadata.Config{{Name: "num.partitions", Value: "7"}, {Name: "ssl.key.password", Value: "secret"}}
	var err error
	if cfg.Broker, err = metadata.NewBrokerConfig(set); err != nil {
		t.Fatal(err)
	}
	var written pages
	d := desk{}
	New(&written, cfg, broker.Env{Clock: &d, Disk: &d, Network: &d, Log: &d, Rand: rand.New(rand.NewPCG(1, 2))})
	o, err := written.replay()
	if err != nil {
		t.Fatal(err)
	}
	if cfg.Broker, err = metadata.NewBrokerConfig(set[:1]); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(o.Config, cfg) {
		t.Errorf("%+v\nwant %+v", o.Config, cfg)
	}
	if bytes.Contains(written[0], []byte("secret")) {
		t.Error("a secret is in the recording")
	}
}

// FuzzReplay: whatever a recording says, it is replayed as far as it makes sense, and the
// rest is refused.
func FuzzReplay(f *testing.F) {
	p := session(f, nil)
	head := p[0]
	for _, items := range p[1:] {
		f.Add(items)
	}
	f.Add(bytes.Join(p[1:], nil))
	f.Fuzz(func(t *testing.T, items []byte) {
		file := AppendBlock(nil, append(bytes.Clone(head), items...))
		if _, err := Replay(bytes.NewReader(file), func(Head, clock.Instant, string) {}); err != nil && !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrDiffers) {
			t.Error(err)
		}
	})
}
