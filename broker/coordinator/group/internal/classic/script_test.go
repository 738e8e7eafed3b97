package classic

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// classicWorld is a shard, its log, and clients of classic groups.
type classicWorld struct {
	t     shardtest.Fataler
	cfg   shard.Config
	shard *shard.Shard
	log   []shard.Record
	image metadata.Image
	now   time.Duration // elapsed on both clocks
	rng   *rand.Rand

	names []string          // of member ids: m1 is names[0]
	asked uint64            // requests so far
	open  map[uint64]string // the senders of requests without a response
}

func newClassicWorld(t shardtest.Fataler, cfg shard.Config) *classicWorld {
	w := &classicWorld{t: t, cfg: cfg, rng: rand.New(rand.NewPCG(1, 2)), open: map[uint64]string{}}
	w.load(&shard.Output{})
	return w
}

func (w *classicWorld) at() shard.EventTime {
	return shard.EventTime{Now: clock.Instant(w.now), Wall: record.Timestamp(1_000_000 + w.now.Milliseconds())}
}

// load replaces the shard with one loaded from the log, as after a failover.
func (w *classicWorld) load(out *shard.Output) {
	clear(w.open)
	w.shard = w.replayed()
	w.shard.Start(w.at(), out)
	w.settle(out)
}

func (w *classicWorld) replayed() *shard.Shard {
	s := newShard(w.cfg, w.rng, w.image)
	for _, r := range w.log {
		if err := s.Replay(r); err != nil {
			w.t.Fatalf("replay of %x = %x: %v", r.Key, r.Value, err)
		}
	}
	return s
}

// settle replays the new records, as the runtime does, and checks the invariants.
func (w *classicWorld) settle(out *shard.Output) {
	w.t.Helper()
	for _, r := range out.Records {
		if err := w.shard.Replay(r); err != nil {
			w.t.Fatalf("the shard does not know its own record: %v", err)
		}
	}
	w.log = append(w.log, out.Records...)
	again := w.replayed()
	if got, want := again.Sum(), w.shard.Sum(); got != want {
		w.t.Fatalf("hash of the shard is %x, of its log %x", want, got)
	}
	for id, g := range groupsOf(w.shard).ByID {
		g.CheckInvariants()
		if len(g.membersByID) == 0 && !g.hasRecord && g.state == stateEmpty {
			w.t.Fatalf("group %s is nothing, and is there", id)
		}
		h := groupsOf(again).ByID[id]
		for _, m := range g.members {
			if h != nil && m.InstanceID != nil && h.staticMembers[*m.InstanceID] != nil && h.staticMembers[*m.InstanceID].ID != m.ID {
				w.t.Fatalf("group %s: a new coordinator would fence instance %s", id, *m.InstanceID)
			}
		}
		switch {
		case g.hasRecord != (h != nil):
			w.t.Fatalf("group %s: recorded is %v, and in the log is %v", id, g.hasRecord, h != nil)
		case h != nil && (g.state == stateStable || g.state == stateEmpty):
			g.checkMatchesRecord(h.encodeRecord().Value)
		case h != nil && h.generation > g.generation:
			w.t.Fatalf("group %s is of generation %d, and its record of %d", id, g.generation, h.generation)
		}
	}
	for id := range groupsOf(again).ByID {
		if groupsOf(w.shard).ByID[id] == nil {
			w.t.Fatalf("group %s is in the log only", id)
		}
	}
	for _, r := range out.Replies {
		if _, ok := w.open[r.Caller.Seq]; !ok {
			w.t.Fatalf("answer to nobody: %+v", r.Response.Body)
		}
		delete(w.open, r.Caller.Seq)
	}
}

// pass advances time.
func (w *classicWorld) pass(d time.Duration, each func(*shard.Output)) {
	until := w.now + d
	for {
		next := w.shard.NextWake()
		if next > clock.Instant(until) {
			w.now = until
			return
		}
		w.now = max(w.now, time.Duration(next))
		var out shard.Output
		w.shard.Wake(w.at(), &out)
		each(&out)
		w.settle(&out)
		if again := w.shard.NextWake(); again < clock.Instant(w.now) {
			w.t.Fatalf("wants to be woken at %d, and it is %d", again, w.now)
		}
	}
}

func (w *classicWorld) ask(who string, req kmsg.Request, out *shard.Output) {
	w.t.Helper()
	w.asked++
	w.open[w.asked] = who
	w.shard.Handle(wire.Caller{Conn: 1, Seq: w.asked}, &wire.Request{ClientID: who, ClientHost: "10.0.0.1", Body: req}, w.at(), out)
}

// name is a short name of a member id.
func (w *classicWorld) name(id string) string {
	if id == "" {
		return "-"
	}
	i := slices.Index(w.names, id)
	if i < 0 {
		i = len(w.names)
		w.names = append(w.names, id)
	}
	return "m" + strconv.Itoa(i+1)
}

// member is the id of a short name, or the name itself.
func (w *classicWorld) member(name string) string {
	if n, err := strconv.Atoi(strings.TrimPrefix(name, "m")); err == nil && n <= len(w.names) {
		return w.names[n-1]
	}
	return name
}

func TestClassicStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		cfg := shard.DefaultConfig()
		cfg.InitialDelay = 0
		w := newClassicWorld(t, cfg)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.t = t
			return w.command(t, d)
		})
	})
}

func (w *classicWorld) command(t *testing.T, d *datadriven.TestData) string {
	var out shard.Output
	var b strings.Builder
	who := "-"
	d.MaybeScanArgs(t, "as", &who)
	if req := w.request(t, d); req != nil {
		version := int(defaultVersion[req.Key()])
		d.MaybeScanArgs(t, "version", &version)
		req.SetVersion(int16(version))
		w.ask(who, req, &out)
		w.print(&b, &out)
		w.settle(&out)
		return b.String()
	}
	switch d.Cmd {
	case "config":
		w.cfg.InitialDelay = duration(t, d, "initial-delay", w.cfg.InitialDelay)
		w.cfg.RetentionCheck = duration(t, d, "check", w.cfg.RetentionCheck)
		d.MaybeScanArgs(t, "max-size", &w.cfg.MaxSize)
		d.MaybeScanArgs(t, "max-record", &w.cfg.MaxRecordBytes)
		w.shard.Config = w.cfg
	case "pass":
		w.pass(duration(t, d, "time", 0), func(out *shard.Output) {
			var step strings.Builder
			if w.print(&step, out); step.Len() > 0 {
				fmt.Fprintf(&b, "at %v\n%s", w.now, step.String())
			}
		})
	case "fail-over":
		w.load(&out)
		w.print(&b, &out)
	case "partitions": // a topic's
		partitions := 1
		d.ScanArgs(t, "n", &partitions)
		image, delta, err := metadata.Apply(w.image, w.image.Offset()+1, shardtest.TopicWith(w.image, arg(t, d, "topic", "t"), int32(partitions)))
		if err != nil {
			t.Fatal(err)
		}
		w.image = image
		w.shard.SetImage(image, delta, w.at(), &out)
		w.print(&b, &out)
	case "offsets": // of a group, as if it had committed some
		w.shard.Offsets.(fakeOffsets).ids[arg(t, d, "group", "g")] = true
		w.shard.IDs.Add(arg(t, d, "group", "g"))
	case "no-offsets":
		delete(w.shard.Offsets.(fakeOffsets).ids, arg(t, d, "group", "g"))
		w.shard.ReleaseID(arg(t, d, "group", "g"))
	case "commit":
		instance, ok := maybe(t, d, "instance")
		if !ok {
			instance = nil
		}
		generation := -1
		d.MaybeScanArgs(t, "gen", &generation)
		req := &kmsg.OffsetCommitRequest{Version: 8, MemberID: w.member(arg(t, d, "member", "")), InstanceID: instance, Generation: int32(generation)}
		err := w.shard.LookupOrSimple(arg(t, d, "group", "g")).ValidateCommit(req, w.at())
		return fmt.Sprintf("%v\n", err)
	case "subscribes":
		g := groupsOf(w.shard).ByID[arg(t, d, "group", "g")]
		return fmt.Sprintf("members=%v tells=%v %v\n", g.HasMembers(), g.UsesConsumerProtocol(), g.Subscribes(arg(t, d, "topic", "")))
	case "list":
		states, types := vals(d, "states"), vals(d, "types")
		resp := kmsg.NewListGroupsResponse()
		w.shard.List(states, types, &resp)
		for _, g := range resp.Groups {
			fmt.Fprintf(&b, "%s %s %s protocol=%q\n", g.Group, g.GroupType, g.GroupState, g.ProtocolType)
		}
	case "rebalances":
		desc := kmsg.NewDescribeGroupsResponseGroup()
		if g := groupsOf(w.shard).ByID[arg(t, d, "group", "g")]; g != nil {
			g.describe(&desc)
		}
		list, err := wire.RebalancesOf(&desc.UnknownTags)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range list {
			fmt.Fprintf(&b, "at=%d gen=%d %q said=%q member=%s client=%s host=%s\n", r.At-1_000_000, r.Generation, r.Reason, r.Said, w.name(r.Member), r.Client, r.Host)
		}
	case "group":
		g := groupsOf(w.shard).ByID[arg(t, d, "group", "g")]
		if g == nil {
			return "none\n"
		}
		fmt.Fprintf(&b, "%v gen=%d waiting=%d owing=%d pending=%d members=%d\n", g.state, g.generation, g.awaitingJoin, g.pendingSyncs, g.numPending(), len(g.members))
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return b.String()
}

var defaultVersion = map[int16]int16{11: 9, 14: 5, 12: 4, 13: 5, 15: 6, 42: 2}

// request is the request that a command stands for, or nil.
func (w *classicWorld) request(t *testing.T, d *datadriven.TestData) kmsg.Request {
	group := arg(t, d, "group", "g")
	member := w.member(arg(t, d, "member", ""))
	instance, _ := maybe(t, d, "instance")
	generation := 0
	d.MaybeScanArgs(t, "gen", &generation)
	switch d.Cmd {
	case "join":
		r := kmsg.NewPtrJoinGroupRequest()
		r.Group, r.MemberID, r.InstanceID, r.ProtocolType = group, member, instance, arg(t, d, "type", "consumer")
		r.SessionTimeoutMillis = int32(duration(t, d, "session", 10*time.Second).Milliseconds())
		r.RebalanceTimeoutMillis = int32(duration(t, d, "rebalance", time.Minute).Milliseconds())
		r.Reason, _ = maybe(t, d, "reason")
		protocols := vals(d, "protocols")
		if !d.HasArg("protocols") {
			protocols = []string{"range:t"}
		}
		for _, p := range protocols {
			name, topics, _ := strings.Cut(p, ":")
			r.Protocols = append(r.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: subscriptionOf(topics)})
		}
		if owned, ok := maybe(t, d, "owned"); ok {
			for i := range r.Protocols {
				r.Protocols[i].Metadata = owning(r.Protocols[i].Metadata, *owned)
			}
		}
		return r
	case "sync":
		r := kmsg.NewPtrSyncGroupRequest()
		r.Group, r.MemberID, r.InstanceID, r.Generation = group, member, instance, int32(generation)
		protocolType, protocol := arg(t, d, "type", "consumer"), arg(t, d, "protocol", "range")
		if protocol != "none" {
			r.ProtocolType, r.Protocol = &protocolType, &protocol
		}
		for _, a := range vals(d, "assign") {
			m, what, _ := strings.Cut(a, ":")
			r.GroupAssignment = append(r.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: w.member(m), MemberAssignment: assignmentOf(what)})
		}
		return r
	case "heartbeat":
		r := kmsg.NewPtrHeartbeatRequest()
		r.Group, r.MemberID, r.InstanceID, r.Generation = group, member, instance, int32(generation)
		return r
	case "leave":
		r := kmsg.NewPtrLeaveGroupRequest()
		r.Group, r.MemberID = group, member
		reason, _ := maybe(t, d, "reason")
		for _, m := range vals(d, "members") {
			m, i, static := strings.Cut(m, "/")
			l := kmsg.LeaveGroupRequestMember{MemberID: w.member(m), Reason: reason}
			if static {
				l.InstanceID = &i
			}
			r.Members = append(r.Members, l)
		}
		return r
	case "describe":
		r := kmsg.NewPtrDescribeGroupsRequest()
		r.Groups = strings.Split(group, "+")
		return r
	case "delete":
		r := kmsg.NewPtrDeleteGroupsRequest()
		r.Groups = strings.Split(group, "+")
		return r
	}
	return nil
}

// print prints the shard's output.
func (w *classicWorld) print(b *strings.Builder, out *shard.Output) {
	for _, l := range out.LogEntries {
		if l.Level < slog.LevelInfo {
			continue
		}
		fmt.Fprintf(b, "log: %s", l.Text)
		for _, a := range l.Attrs {
			v := a.Value.String()
			if a.Key == "member" || a.Key == "leader" {
				v = w.name(v)
			}
			if a.Key != "host" && a.Key != "group" {
				fmt.Fprintf(b, " %s=%s", a.Key, v)
			}
		}
		fmt.Fprintln(b)
	}
	for _, r := range out.Records {
		w.printRecord(b, r)
	}
	for _, r := range out.Replies {
		fmt.Fprintf(b, "%s: ", w.open[r.Caller.Seq])
		w.printReply(b, r.Response.Body.(kmsg.Response))
	}
}

func (w *classicWorld) printRecord(b *strings.Builder, r shard.Record) {
	k := kmsg.NewGroupMetadataKey()
	if err := k.ReadFrom(r.Key); err != nil {
		w.t.Fatalf("key: %v", err)
	}
	if r.Value == nil {
		fmt.Fprintf(b, "tombstone %s\n", k.Group)
		return
	}
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(r.Value); err != nil {
		w.t.Fatalf("value: %v", err)
	}
	fmt.Fprintf(b, "record %s type=%s gen=%d protocol=%s since=%d", k.Group, v.ProtocolType, v.Generation, str(v.Protocol), v.CurrentStateTimestamp-1_000_000)
	for _, m := range v.Members {
		fmt.Fprintf(b, " %s", w.name(m.MemberID))
		if m.InstanceID != nil {
			fmt.Fprintf(b, "/%s", *m.InstanceID)
		}
		if v.Leader != nil && *v.Leader == m.MemberID {
			fmt.Fprint(b, "*")
		}
		fmt.Fprintf(b, "=%s", assignmentText(m.Assignment))
	}
	fmt.Fprintln(b)
}

// printReply prints what the client reads.
func (w *classicWorld) printReply(b *strings.Builder, sent kmsg.Response) {
	resp := sent.RequestKind().ResponseKind()
	resp.SetVersion(sent.GetVersion())
	if err := resp.ReadFrom(sent.AppendTo(nil)); err != nil {
		w.t.Fatalf("answer: %v", err)
	}
	switch r := resp.(type) {
	case *kmsg.JoinGroupResponse:
		fmt.Fprintf(b, "join %s member=%s gen=%d leader=%s protocol=%s", errorName(r.ErrorCode), w.name(r.MemberID), r.Generation, w.name(r.LeaderID), str(r.Protocol))
		if r.SkipAssignment {
			fmt.Fprint(b, " skip")
		}
		for _, m := range r.Members {
			fmt.Fprintf(b, " %s", w.name(m.MemberID))
			eachTopic(m.ProtocolMetadata, func(name []byte) { fmt.Fprintf(b, ":%s", name) })
		}
	case *kmsg.SyncGroupResponse:
		fmt.Fprintf(b, "sync %s %q", errorName(r.ErrorCode), assignmentText(r.MemberAssignment))
	case *kmsg.HeartbeatResponse:
		fmt.Fprintf(b, "heartbeat %s", errorName(r.ErrorCode))
	case *kmsg.LeaveGroupResponse:
		fmt.Fprintf(b, "leave %s", errorName(r.ErrorCode))
		for _, m := range r.Members {
			fmt.Fprintf(b, " %s/%s=%s", w.name(m.MemberID), str(m.InstanceID), errorName(m.ErrorCode))
		}
	case *kmsg.DescribeGroupsResponse:
		fmt.Fprint(b, "describe")
		for _, g := range r.Groups {
			fmt.Fprintf(b, "\n  %s %s %s type=%q protocol=%q message=%s", g.Group, errorName(g.ErrorCode), g.State, g.ProtocolType, g.Protocol, str(g.ErrorMessage))
			for _, m := range g.Members {
				fmt.Fprintf(b, "\n    %s/%s client=%s host=%s subscription=%d assignment=%q", w.name(m.MemberID), str(m.InstanceID), m.ClientID, m.ClientHost, len(m.ProtocolMetadata), m.MemberAssignment)
			}
		}
	case *kmsg.DeleteGroupsResponse:
		fmt.Fprint(b, "delete")
		for _, g := range r.Groups {
			fmt.Fprintf(b, " %s=%s", g.Group, errorName(g.ErrorCode))
		}
	}
	fmt.Fprintln(b)
}

// errorName is Kafka's name of a code.
func errorName(code int16) string {
	names := map[int16]string{
		0: "ok", -1: "UNKNOWN_SERVER_ERROR", 14: "COORDINATOR_LOAD_IN_PROGRESS", 22: "ILLEGAL_GENERATION", 23: "INCONSISTENT_GROUP_PROTOCOL", 24: "INVALID_GROUP_ID",
		25: "UNKNOWN_MEMBER_ID", 26: "INVALID_SESSION_TIMEOUT", 27: "REBALANCE_IN_PROGRESS", 42: "INVALID_REQUEST", 68: "NON_EMPTY_GROUP",
		69: "GROUP_ID_NOT_FOUND", 79: "MEMBER_ID_REQUIRED", 81: "GROUP_MAX_SIZE_REACHED", 82: "FENCED_INSTANCE_ID",
	}
	if n, ok := names[code]; ok {
		return n
	}
	return strconv.Itoa(int(code))
}

// subscriptionOf encodes a version 3 consumer subscription to topics separated by slashes.
func subscriptionOf(topics string) []byte {
	var names []string
	if topics != "" {
		names = strings.Split(topics, "/")
	}
	b := binary.BigEndian.AppendUint16(nil, 3)
	b = binary.BigEndian.AppendUint32(b, uint32(len(names)))
	for _, n := range names {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(n))), n...)
	}
	return binary.BigEndian.AppendUint32(b, 0xffffffff)
}

// owning encodes a subscription that owns partitions of topic t, given as 0/1.
func owning(subscription []byte, partitions string) []byte {
	b := binary.BigEndian.AppendUint32(subscription, 1)
	b = partitionsOf(b, partitions)
	b = binary.BigEndian.AppendUint32(b, 1)         // generation
	return binary.BigEndian.AppendUint16(b, 0xffff) // no rack
}

// assignmentOf encodes t/0/1 as a consumer's assignment of partitions 0 and 1 of topic t. It
// returns any other text unchanged.
func assignmentOf(text string) []byte {
	partitions, ok := strings.CutPrefix(text, "t/")
	if !ok {
		return []byte(text)
	}
	b := binary.BigEndian.AppendUint32([]byte{0, 0}, 1)
	return binary.BigEndian.AppendUint32(partitionsOf(b, partitions), 0xffffffff)
}

func partitionsOf(b []byte, partitions string) []byte {
	list := strings.Split(partitions, "/")
	b = append(b, 0, 1, 't')
	b = binary.BigEndian.AppendUint32(b, uint32(len(list)))
	for _, p := range list {
		b = append(b, 0, 0, 0, p[0]-'0')
	}
	return b
}

func assignmentText(b []byte) string {
	a := kmsg.NewConsumerMemberAssignment()
	if a.ReadFrom(b) != nil || len(a.Topics) != 1 {
		return string(b)
	}
	return a.Topics[0].Topic + "/" + strings.Trim(strings.ReplaceAll(fmt.Sprint(a.Topics[0].Partitions), " ", "/"), "[]")
}

func str(s *string) string {
	if s == nil {
		return "-"
	}
	return *s
}

func arg(t *testing.T, d *datadriven.TestData, key, otherwise string) string {
	if s, ok := maybe(t, d, key); ok {
		return *s
	}
	return otherwise
}

func maybe(t *testing.T, d *datadriven.TestData, key string) (*string, bool) {
	if !d.HasArg(key) {
		return nil, false
	}
	v := vals(d, key)
	s := ""
	if len(v) == 1 {
		s = strings.ReplaceAll(v[0], "_", " ")
		if key != "reason" {
			s = v[0]
		}
	}
	return &s, true
}

func vals(d *datadriven.TestData, key string) []string {
	for _, a := range d.CmdArgs {
		if a.Key == key && !slices.Equal(a.Vals, []string{""}) {
			return a.Vals
		}
	}
	return nil
}

func duration(t *testing.T, d *datadriven.TestData, key string, otherwise time.Duration) time.Duration {
	s, ok := maybe(t, d, key)
	if !ok {
		return otherwise
	}
	v, err := time.ParseDuration(*s)
	if err != nil {
		t.Fatal(err)
	}
	return v
}
