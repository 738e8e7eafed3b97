package group

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// consumerWorld is a shard, its log, and the topics of the cluster.
type consumerWorld struct {
	t     consumerFataler
	cfg   Config
	shard *Shard
	log   []Record
	image metadata.Image
	now   time.Duration
	rng   *rand.Rand
	asked uint64
	conn  uint64
	waits map[uint64]func(kmsg.Response) // response callbacks, by request

	skew time.Duration // error of the wall clock, which is unverified unless this is zero
}

type consumerFataler interface {
	Helper()
	Fatalf(string, ...any)
}

func newConsumerWorld(t consumerFataler, cfg Config) *consumerWorld {
	w := &consumerWorld{t: t, cfg: cfg, rng: rand.New(rand.NewPCG(1, 2))}
	w.load(&Out{})
	return w
}

func (w *consumerWorld) at() Moment {
	return Moment{Now: clock.Instant(w.now), Wall: record.Timestamp(1_000_000 + (w.now + w.skew).Milliseconds()), WallUnverified: w.skew != 0}
}

func (w *consumerWorld) replayed() *Shard {
	s := New(w.cfg, w.rng, w.image)
	for _, r := range w.log {
		if err := s.Replay(r); err != nil {
			w.t.Fatalf("replay of %s: %v", w.record(r), err)
		}
	}
	return s
}

func (w *consumerWorld) load(out *Out) {
	w.shard = w.replayed()
	w.shard.Loaded(w.at(), out)
	w.settle(out)
}

// settle replays the new records, as the runtime does, and checks the invariants.
func (w *consumerWorld) settle(out *Out) {
	w.t.Helper()
	for _, r := range out.Records {
		if err := w.shard.Replay(r); err != nil {
			w.t.Fatalf("the shard does not know its own record %s: %v", w.record(r), err)
		}
	}
	w.log = append(w.log, out.Records...)
	for _, r := range out.Replies {
		if take := w.waits[r.Caller.Seq]; take != nil {
			delete(w.waits, r.Caller.Seq)
			take(r.Response.Body.(kmsg.Response))
		}
	}
	if got, want := w.replayed().Sum(), w.shard.Sum(); got != want {
		w.t.Fatalf("hash of the shard is %x, of its log %x", want, got)
	}
	for _, g := range w.shard.consumer {
		g.checkInvariants()
		if !g.exists {
			w.t.Fatalf("group %s is there and no record is", g.id)
		}
		for _, m := range g.members {
			if x := g.sessions[m.id]; x == nil || x.timerAt > max(x.deadline(), clock.Instant(w.now))+1 || x.expiresAt == clock.Never {
				w.t.Fatalf("member %s never expires: %+v", m.id, x)
			}
		}
		if len(g.sessions) != len(g.members) {
			w.t.Fatalf("%d sessions of %d members", len(g.sessions), len(g.members))
		}
	}
}

func (w *consumerWorld) ask(req kmsg.Request, out *Out) kmsg.Response {
	w.t.Helper()
	w.asked++
	n := len(out.Replies)
	w.shard.Handle(wire.Caller{Conn: w.conn, Seq: w.asked}, &wire.Request{ClientID: "c", ClientHost: "10.0.0.1", Body: req}, w.at(), out)
	if len(out.Replies) == n {
		return nil
	}
	return out.Replies[len(out.Replies)-1].Response.Body.(kmsg.Response)
}

func (w *consumerWorld) pass(d time.Duration, each func(*Out)) {
	until := w.now + d
	for {
		next := w.shard.NextWake()
		if next > clock.Instant(until) {
			w.now = until
			return
		}
		w.now = max(w.now, time.Duration(next))
		var out Out
		w.shard.Wake(w.at(), &out)
		each(&out)
		w.settle(&out)
	}
}

// change applies metadata records.
func (w *consumerWorld) change(records ...metadata.Record) {
	image, d, err := metadata.Apply(w.image, w.image.Offset()+1, records)
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	w.image = image
	var out Out
	w.shard.SetImage(image, d, w.at(), &out)
	w.settle(&out)
}

// topic makes a topic have n partitions.
func (w *consumerWorld) topic(name string, n int32) { w.change(topicWith(w.image, name, n)...) }

// topicWith returns the metadata records that give a topic n partitions.
func topicWith(image metadata.Image, name string, n int32) (records []metadata.Record) {
	t, ok := image.Topic(name)
	if !ok {
		t = &metadata.Topic{Name: name}
		binary.BigEndian.PutUint32(t.ID[:], uint32(image.Offset()+1))
		records = append(records, &metadata.AddTopic{ID: t.ID, Name: name})
	}
	for i := t.Partitions; i < n; i++ {
		records = append(records, &metadata.Partition{Topic: t.ID, Index: i, Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1})
	}
	return records
}

func TestConsumerStories(t *testing.T) {
	datadriven.Walk(t, "testdata/consumer", func(t *testing.T, path string) {
		w := newConsumerWorld(t, DefaultConfig())
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.t = t
			return w.command(d)
		})
	})
}

func (w *consumerWorld) arg(d *datadriven.TestData, name, other string) string {
	if v := w.maybe(d, name); v != nil {
		return *v
	}
	return other
}

func (w *consumerWorld) maybe(d *datadriven.TestData, name string) *string {
	for _, a := range d.CmdArgs {
		if a.Key == name {
			v := ""
			if len(a.Vals) > 0 {
				v = a.Vals[0]
			}
			return &v
		}
	}
	return nil
}

func (w *consumerWorld) number(d *datadriven.TestData, name string, other int) int {
	v := w.maybe(d, name)
	if v == nil {
		return other
	}
	n, err := strconv.Atoi(*v)
	if err != nil {
		w.t.Fatalf("%s: %v", d.Pos, err)
	}
	return n
}

func (w *consumerWorld) vals(d *datadriven.TestData, name string) (vals []string) {
	for _, a := range d.CmdArgs {
		if a.Key == name {
			vals = append([]string{}, a.Vals...)
		}
	}
	return slices.DeleteFunc(vals, func(v string) bool { return v == "" })
}

// heartbeatRequest builds a heartbeat. For "join" it sets every field that joining requires.
func (w *consumerWorld) heartbeatRequest(d *datadriven.TestData) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = int16(w.number(d, "version", 1))
	r.Group, r.MemberID = w.arg(d, "group", "g"), w.arg(d, "member", "")
	r.MemberEpoch = int32(w.number(d, "epoch", 0))
	if r.Topics = w.owned(d); d.Cmd == "join" {
		r.RebalanceTimeoutMillis, r.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	r.RebalanceTimeoutMillis = int32(w.number(d, "rebalance", int(r.RebalanceTimeoutMillis)))
	r.InstanceID, r.RackID, r.ServerAssignor = w.maybe(d, "instance"), w.maybe(d, "rack"), w.maybe(d, "assignor")
	r.SubscribedTopicNames, r.SubscribedTopicRegex = w.vals(d, "topics"), w.maybe(d, "regex")
	return r
}

// owned parses the partitions that a member reports: owned=(t:0,t:1), or owned=() for none.
func (w *consumerWorld) owned(d *datadriven.TestData) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	vals := w.vals(d, "owned")
	if w.maybe(d, "owned") == nil {
		return nil
	}
	topics := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, v := range vals {
		name, index, _ := strings.Cut(v, ":")
		t, ok := w.image.Topic(name)
		if !ok {
			w.t.Fatalf("%s: no topic %s", d.Pos, name)
		}
		i, _ := strconv.Atoi(index)
		topics = append(topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.ID, Partitions: []int32{int32(i)}})
	}
	return topics
}

func (w *consumerWorld) command(d *datadriven.TestData) string {
	var out Out
	var b strings.Builder
	group := w.arg(d, "group", "g")
	w.conn = uint64(w.number(d, "conn", 1))
	if req := w.classicRequest(d); req != nil {
		w.ask(req, &out)
		w.print(&b, &out)
		w.settle(&out)
		return b.String()
	}
	switch d.Cmd {
	case "config":
		w.cfg.ConsumerMaxSize = w.number(d, "max-size", w.cfg.ConsumerMaxSize)
		w.cfg.MaxRecordBytes = w.number(d, "max-record", w.cfg.MaxRecordBytes)
		w.cfg.ConsumerMigration = w.arg(d, "migration", w.cfg.ConsumerMigration)
		w.cfg.ConsumerAllowed = w.arg(d, "consumer", "on") == "on"
		w.cfg.InitialDelay = time.Duration(w.number(d, "initial-delay", int(w.cfg.InitialDelay.Milliseconds()))) * time.Millisecond
		w.shard.cfg = w.cfg
	case "topic":
		w.topic(w.arg(d, "name", "t"), int32(w.number(d, "partitions", 1)))
	case "delete-topic":
		t, _ := w.image.Topic(w.arg(d, "name", "t"))
		w.change(&metadata.RemoveTopic{ID: t.ID})
	case "isr": // a partition change that does not affect groups
		t, _ := w.image.Topic(w.arg(d, "name", "t"))
		p, _ := w.image.Partition(t.ID, 0)
		q := *p
		q.LeaderEpoch, q.Epoch = q.LeaderEpoch+1, q.Epoch+1
		w.change(&q)
	case "join", "beat":
		w.ask(w.heartbeatRequest(d), &out)
		w.print(&b, &out)
		w.settle(&out)
	case "pass":
		dur, err := time.ParseDuration(w.arg(d, "time", "0s"))
		if err != nil {
			w.t.Fatalf("%s: %v", d.Pos, err)
		}
		w.pass(dur, func(out *Out) {
			var step strings.Builder
			if w.print(&step, out); step.Len() > 0 {
				fmt.Fprintf(&b, "at %v\n%s", w.now, step.String())
			}
		})
	case "fail-over":
		w.load(&out)
		w.print(&b, &out)
	case "describe":
		r := kmsg.NewPtrConsumerGroupDescribeRequest()
		r.Version, r.Groups = 1, []string{group}
		w.ask(r, &out)
		w.print(&b, &out)
	case "delete-group":
		r := kmsg.NewPtrDeleteGroupsRequest()
		r.Version, r.Groups = 2, []string{group}
		w.ask(r, &out)
		w.print(&b, &out)
		w.settle(&out)
	case "commit":
		r := kmsg.NewPtrOffsetCommitRequest()
		r.Version, r.Group, r.MemberID, r.Generation = 10, group, w.arg(d, "member", ""), int32(w.number(d, "epoch", -1))
		for _, p := range w.owned(d) {
			part := kmsg.NewOffsetCommitRequestTopicPartition()
			part.Partition, part.Offset = p.Partitions[0], 1
			part.Metadata = kmsg.StringPtr(strings.Repeat("x", int(w.number(d, "metadata", 0))))
			r.Topics = append(r.Topics, kmsg.OffsetCommitRequestTopic{TopicID: p.TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{part}})
		}
		code := w.ask(r, &out).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		w.settle(&out)
		return fmt.Sprintf("%v\n", kerr.ErrorForCode(code))
	case "subscribes":
		g := w.shard.consumer[group]
		return fmt.Sprintf("members=%v %v speaks=%v\n", g.hasMembers(), g.subscribes(w.arg(d, "topic", "t")), g.isConsumerMember(w.arg(d, "member", "")))
	case "group":
		w.printGroup(&b, group)
	default:
		w.t.Fatalf("%s: unknown command %s", d.Pos, d.Cmd)
	}
	return b.String()
}

func (w *consumerWorld) printGroup(b *strings.Builder, id string) {
	if k := w.shard.classic[id]; k != nil {
		fmt.Fprintf(b, "classic %v generation=%d\n", k.state, k.generation)
		for _, m := range k.members {
			fmt.Fprintf(b, "  %s\n", m.id)
		}
	}
	g := w.shard.consumer[id]
	if g == nil {
		return
	}
	fmt.Fprintf(b, "%s epoch=%d target=%d\n", g.state(), g.epoch, g.targetEpoch)
	for _, m := range g.members {
		fmt.Fprintf(b, "  %s epoch=%d %s%s\n", m.id, m.epoch, stateName(m.state), w.holdings(m))
	}
}

func stateName(s reconcile.State) string {
	return [...]string{"stable", "unrevoked", "unreleased"}[s]
}

func (w *consumerWorld) holdings(m *consumerMember) string {
	text := " has=" + w.holding(m.assigned)
	if len(m.revoking) > 0 {
		text += " revoking=" + w.holding(m.revoking)
	}
	return text
}

func (w *consumerWorld) name(id metadata.TopicID) string {
	if t, ok := w.image.TopicByID(id); ok {
		return t.Name
	}
	return "deleted"
}

// holding formats partitions as topic:index@epoch.
func (w *consumerWorld) holding(h partitionSet) string {
	var list []string
	for _, t := range h {
		for i, p := range t.partitions {
			list = append(list, fmt.Sprintf("%s:%d@%d", w.name(t.topic), p, t.epochs[i]))
		}
	}
	return "[" + strings.Join(list, " ") + "]"
}

func (w *consumerWorld) assignment(a assignor.Assignment) string {
	var list []string
	for _, t := range a {
		list = append(list, fmt.Sprintf("%s:%v", w.name(t.Topic), t.Partitions))
	}
	return "[" + strings.Join(list, " ") + "]"
}

func (w *consumerWorld) print(b *strings.Builder, out *Out) {
	for _, r := range out.Records {
		fmt.Fprintf(b, "record %s\n", w.record(r))
	}
	for _, r := range out.Replies {
		w.printReply(b, r.Response.Body)
	}
	for _, l := range out.Lines {
		fmt.Fprintf(b, "%v %s", l.Level, l.Text)
		for _, a := range l.Attrs {
			fmt.Fprintf(b, " %v", a)
		}
		b.WriteByte('\n')
	}
}

// record formats a record.
func (w *consumerWorld) record(r Record) string {
	k, err := decodeKey(r.Key)
	if err != nil {
		return err.Error()
	}
	c, ok := k.(consumerKey)
	if !ok {
		word := "put"
		if r.Value == nil {
			word = "bury"
		}
		return fmt.Sprintf("%s classic %+v", word, k)
	}
	kind := map[uint16]string{3: "group", 4: "topics", 5: "member", 6: "target", 7: "target of", 8: "current of", 16: "matches"}[c.kind]
	if c.name != "" {
		kind += " " + c.name
	}
	if r.Value == nil {
		return "bury " + kind
	}
	switch c.kind {
	case groupEpochKey:
		v, _ := decodeGroupEpochValue(r.Value)
		hash := "hash"
		if v.hash == 0 {
			hash = "no hash"
		}
		return fmt.Sprintf("%s epoch=%d %s", kind, v.epoch, hash)
	case targetEpochKey:
		epoch, _ := decodeEpochValue(r.Value)
		return fmt.Sprintf("%s epoch=%d", kind, epoch)
	case memberMetadataKey:
		m := consumerMember{}
		_ = m.decodeMetadata(r.Value)
		text := fmt.Sprintf("%s topics=%v", kind, m.topicNames)
		if m.regex != "" {
			text += " regex=" + m.regex
		}
		if m.instance != nil {
			text += " instance=" + *m.instance
		}
		if m.assignor != nil {
			text += " assignor=" + *m.assignor
		}
		if m.classic != nil {
			text += fmt.Sprintf(" classic session=%d protocols=%d", m.classic.sessionTimeoutMillis, len(m.classic.protocols))
		}
		return text
	case targetAssignmentKey:
		a, _ := decodeTarget(r.Value)
		return kind + " " + w.assignment(a)
	case currentAssignmentKey:
		m := consumerMember{}
		_ = m.decodeCurrentAssignment(r.Value)
		return fmt.Sprintf("%s epoch=%d previous=%d %s%s", kind, m.epoch, m.previousEpoch, stateName(m.state), w.holdings(&m))
	case regexKey:
		x, _ := decodeResolvedRegex(r.Value)
		return fmt.Sprintf("%s %v version=%d", kind, x.topics, x.version)
	}
	return kind
}

func (w *consumerWorld) printReply(b *strings.Builder, body wire.Body) {
	switch r := body.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if r.ErrorCode != 0 {
			fmt.Fprintf(b, "refused %d %s\n", r.ErrorCode, *r.ErrorMessage)
			return
		}
		fmt.Fprintf(b, "member=%s epoch=%d every=%dms", *r.MemberID, r.MemberEpoch, r.HeartbeatIntervalMillis)
		if r.Assignment != nil {
			var a assignor.Assignment
			for _, t := range r.Assignment.Topics {
				a = append(a, assignor.TopicPartitions{Topic: t.TopicID, Partitions: t.Partitions})
			}
			fmt.Fprintf(b, " has %s", w.assignment(a))
		}
		b.WriteByte('\n')
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range r.Groups {
			if g.ErrorCode != 0 {
				fmt.Fprintf(b, "refused %d %s\n", g.ErrorCode, *g.ErrorMessage)
				continue
			}
			fmt.Fprintf(b, "%s %s epoch=%d target=%d assignor=%s\n", g.Group, g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName)
			for _, m := range g.Members {
				fmt.Fprintf(b, "  %s type=%d epoch=%d client=%s%s topics=%v", m.MemberID, m.MemberType, m.MemberEpoch, m.ClientID, m.ClientHost, m.SubscribedTopics)
				for _, field := range []struct {
					name  string
					value *string
				}{{"regex", m.SubscribedTopicRegex}, {"instance", m.InstanceID}, {"rack", m.RackID}} {
					if field.value != nil && *field.value != "" {
						fmt.Fprintf(b, " %s=%s", field.name, *field.value)
					}
				}
				fmt.Fprintf(b, " has=%s is to have=%s\n", describedPartitions(m.Assignment), describedPartitions(m.TargetAssignment))
			}
			rebalances, err := wire.RebalancesOf(&g.UnknownTags)
			if err != nil {
				w.t.Fatalf("%v", err)
			}
			for _, x := range rebalances {
				fmt.Fprintf(b, "  after epoch %d: %s", x.Generation, x.Reason)
				if x.Member != "" {
					fmt.Fprintf(b, ": %s", x.Member)
				}
				if x.Said != "" {
					fmt.Fprintf(b, " (%s)", x.Said)
				}
				b.WriteByte('\n')
			}
		}
	case *kmsg.DeleteGroupsResponse:
		fmt.Fprintf(b, "code=%d\n", r.Groups[0].ErrorCode)
	default:
		w.printClassicReply(b, body)
	}
}

func describedPartitions(a kmsg.Assignment) string {
	var list []string
	for _, t := range a.TopicPartitions {
		list = append(list, fmt.Sprintf("%s:%v", t.Topic, t.Partitions))
	}
	return "[" + strings.Join(list, " ") + "]"
}
