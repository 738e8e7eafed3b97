package offsets

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// offsetMachine applies random operations to a world, and keeps a simple model of the committed
// offsets.
type offsetMachine struct {
	*offsetWorld
	kept map[offsetKey]keptOffset
	left map[string]record.Timestamp // when the last member of a group left
	from record.Timestamp            // when the shard was loaded

}

type keptOffset struct {
	topic    metadata.TopicID
	offset   int64
	epoch    int32
	metadata string
	at       record.Timestamp
	expires  record.Timestamp // requested by the client, or NoTimestamp
}

const offsetPartitions = 3

var (
	offsetGroups = []string{"f", "g", "h"}
	offsetTopics = []string{"a", "b", "c"}
)

func newOffsetMachine(t *rapid.T) *offsetMachine {
	cfg := shard.DefaultConfig()
	cfg.MaxMetadata = 3
	cfg.Retention, cfg.RetentionCheck = 60*time.Minute, 10*time.Minute
	cfg.MaxRecordBytes = rapid.SampledFrom([]int{600, 1 << 20}).Draw(t, "batch")
	m := &offsetMachine{offsetWorld: newOffsetWorld(t, cfg), kept: map[offsetKey]keptOffset{}, left: map[string]record.Timestamp{}}
	for _, name := range offsetTopics {
		m.setImage(&shard.Output{}, m.created(name, offsetPartitions)...)
	}
	return m
}

func drawOffsetGroup(t *rapid.T) string { return rapid.SampledFrom(offsetGroups).Draw(t, "group") }
func drawOffsetTopic(t *rapid.T) string { return rapid.SampledFrom(offsetTopics).Draw(t, "topic") }

// lived advances time, and runs the timers that are due.
func (m *offsetMachine) lived(d time.Duration) {
	var out shard.Output
	m.pass(d, &out)
	m.expire(out.Records)
}

// expire works out which offsets may have expired by now, and which must have. An offset
// survives until the next check, and a little longer if many expire at once.
func (m *offsetMachine) expire(gone []shard.Record) {
	tombstones := map[offsetKey]bool{}
	for _, r := range gone {
		k, err := decodeOffsetKey(r.Key)
		if err != nil || r.Value != nil {
			m.t.Fatalf("record %x = %x of time: %v", r.Key, r.Value, err)
		}
		tombstones[k] = true
	}
	for k, v := range m.kept {
		expires, ever := m.expires(k, v)
		switch buried := tombstones[k]; {
		case buried && (!ever || expires > m.at().Wall):
			m.t.Fatalf("%v of %v expired at %v, before %v", k, v, m.at().Wall, expires)
		case buried:
			delete(m.kept, k)
		case ever && addDuration(max(expires, m.from), m.cfg.RetentionCheck+time.Second) < m.at().Wall:
			m.t.Fatalf("%v of %v is there at %v, and expired at %v", k, v, m.at().Wall, expires)
		}
		delete(tombstones, k)
	}
	if len(tombstones) > 0 {
		m.t.Fatalf("tombstones %v of what nobody committed", tombstones)
	}
}

func (m *offsetMachine) expires(k offsetKey, v keptOffset) (record.Timestamp, bool) {
	g := m.groups[k.group]
	if g != nil && len(g.members) > 0 && (g.silent || slices.Contains(g.topics, k.topic)) {
		return 0, false
	}
	if v.expires != record.NoTimestamp {
		return v.expires, true
	}
	from := v.at
	if g != nil && len(g.members) == 0 {
		from = max(from, m.left[k.group])
	}
	return from + record.Timestamp(m.cfg.Retention.Milliseconds()), true
}

// Pass advances time.
func (m *offsetMachine) Pass(t *rapid.T) {
	m.t = t
	m.lived(time.Duration(rapid.IntRange(1, 80).Draw(t, "minutes")) * time.Minute)
}

// Join gives a group members, and Leave removes them.
func (m *offsetMachine) Join(t *rapid.T) {
	m.t = t
	m.groups[drawOffsetGroup(t)] = &fakeGroup{
		members: []string{"m"}, generation: int32(rapid.IntRange(0, 2).Draw(t, "generation")),
		topics: rapid.SliceOfDistinct(rapid.SampledFrom(offsetTopics), rapid.ID[string]).Draw(t, "topics"),
		silent: rapid.IntRange(0, 3).Draw(t, "silent") == 0,
	}
}

func (m *offsetMachine) Leave(t *rapid.T) {
	m.t = t
	id := drawOffsetGroup(t)
	if g := m.groups[id]; g != nil && len(g.members) > 0 {
		g.members = nil
		m.left[id] = m.at().Wall
		m.shard.Offsets.MarkEmpty(id, m.at())
	}
}

// Commit commits random offsets of two topics.
func (m *offsetMachine) Commit(t *rapid.T) {
	m.t = t
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version = int16(rapid.IntRange(1, 10).Draw(t, "version"))
	req.Group = drawOffsetGroup(t)
	g := m.groups[req.Group]
	allowed := g == nil || len(g.members) == 0
	if rapid.Bool().Draw(t, "member") {
		req.MemberID, req.Generation = "m", int32(rapid.IntRange(0, 2).Draw(t, "generation"))
		allowed = g != nil && len(g.members) > 0 && g.generation == req.Generation
	}
	if req.Version >= 2 && req.Version <= 4 && rapid.Bool().Draw(t, "retention") {
		req.RetentionTimeMillis = int64(rapid.IntRange(0, 100).Draw(t, "minutes")) * time.Minute.Milliseconds()
	}
	type change struct {
		k offsetKey
		v keptOffset
	}
	var changes []change
	var wrong []bool
	topic := drawOffsetTopic(t)
	ask := kmsg.NewOffsetCommitRequestTopic()
	ask.Topic, ask.TopicID = topic, m.ids[topic]
	for range rapid.IntRange(1, 3).Draw(t, "partitions") {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = int32(rapid.IntRange(-1, offsetPartitions).Draw(t, "partition")), rapid.Int64Range(0, 1000).Draw(t, "offset")
		text := rapid.StringMatching(`x{0,4}`).Draw(t, "metadata")
		p.Metadata, p.LeaderEpoch = &text, int32(rapid.IntRange(-1, 5).Draw(t, "epoch"))
		exists := ask.TopicID != metadata.TopicID{} && p.Partition >= 0 && p.Partition < offsetPartitions
		ok := exists && len(text) <= m.cfg.MaxMetadata
		wrong = append(wrong, !ok)
		ask.Partitions = append(ask.Partitions, p)
		if !ok {
			continue
		}
		v := keptOffset{ask.TopicID, p.Offset, -1, text, m.at().Wall, record.NoTimestamp}
		if req.Version >= 6 {
			v.epoch = p.LeaderEpoch
		}
		if req.Version >= 2 && req.Version <= 4 && req.RetentionTimeMillis >= 0 {
			v.expires = m.at().Wall + record.Timestamp(req.RetentionTimeMillis)
		}
		changes = append(changes, change{offsetKey{req.Group, topic, p.Partition}, v})
	}
	req.Topics = []kmsg.OffsetCommitRequestTopic{ask}
	read := kmsg.NewPtrOffsetCommitRequest() // what the shard sees
	read.Version = req.Version
	if err := read.ReadFrom(req.AppendTo(nil)); err != nil {
		t.Fatal(err)
	}
	var out shard.Output
	resp := m.handle(read, &out).(*kmsg.OffsetCommitResponse)
	for i, p := range resp.Topics[0].Partitions {
		if (p.ErrorCode != 0) != (wrong[i] || !allowed) {
			t.Fatalf("partition %d: code %d, allowed=%v wrong=%v", p.Partition, p.ErrorCode, allowed, wrong[i])
		}
	}
	if !allowed {
		changes = nil
	}
	if len(out.Records) != len(changes) {
		t.Fatalf("%d records, want %d", len(out.Records), len(changes))
	}
	for _, c := range changes {
		m.kept[c.k] = c.v
	}
}

// Delete deletes offsets of a topic.
func (m *offsetMachine) Delete(t *rapid.T) {
	m.t = t
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = drawOffsetGroup(t)
	topic, index := drawOffsetTopic(t), int32(rapid.IntRange(0, offsetPartitions).Draw(t, "partition"))
	req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: index}}}}
	g := m.groups[req.Group]
	any := g != nil
	for k := range m.kept {
		any = any || k.group == req.Group
	}
	resp := m.handle(req, &shard.Output{}).(*kmsg.OffsetDeleteResponse)
	_, exists := m.ids[topic]
	members := g != nil && len(g.members) > 0
	want, wantAll := int16(0), int16(0)
	switch {
	case !any:
		wantAll = 69
	case members && g.silent:
		wantAll = 68
	case !exists || index == offsetPartitions:
		want = 3
	case members && slices.Contains(g.topics, topic):
		want = 86
	default:
		delete(m.kept, offsetKey{req.Group, topic, index})
	}
	if resp.ErrorCode != wantAll || wantAll == 0 && resp.Topics[0].Partitions[0].ErrorCode != want {
		t.Fatalf("%+v, want %d %d", resp, wantAll, want)
	}
}

// Forget deletes a group's offsets, as deleting the group does.
func (m *offsetMachine) Forget(t *rapid.T) {
	m.t = t
	id := drawOffsetGroup(t)
	if g := m.groups[id]; g != nil && len(g.members) > 0 {
		return
	}
	delete(m.groups, id)
	var out shard.Output
	m.shard.Offsets.TombstoneAll(id, &out)
	m.settle(&out)
	maps.DeleteFunc(m.kept, func(k offsetKey, _ keptOffset) bool { return k.group == id })
}

// Topics deletes topics, creates them or both, while the shard is loaded or not.
func (m *offsetMachine) Topics(t *rapid.T) {
	m.t = t
	away := rapid.Bool().Draw(t, "away")
	if away {
		m.shard = nil
	}
	for range rapid.IntRange(1, 3).Draw(t, "changes") {
		var records []metadata.Record
		name := drawOffsetTopic(t)
		if m.made == 250 {
			break
		}
		if _, ok := m.ids[name]; ok {
			id := m.ids[name]
			records = append(records, m.deleted(name))
			maps.DeleteFunc(m.kept, func(_ offsetKey, v keptOffset) bool { return v.topic == id })
		}
		if len(records) == 0 || rapid.Bool().Draw(t, "again") {
			records = append(records, m.created(name, offsetPartitions)...)
		}
		var out shard.Output
		m.setImage(&out, records...)
	}
	if away {
		m.reload()
	}
	m.lived(time.Second)
}

// Reload simulates a coordinator failover.
func (m *offsetMachine) Reload(t *rapid.T) {
	m.t = t
	m.reload()
	m.lived(time.Second)
}

func (m *offsetMachine) reload() {
	for _, id := range offsetGroups {
		if g := m.groups[id]; g != nil && len(g.members) == 0 {
			m.left[id] = m.at().Wall
		}
	}
	m.from = m.at().Wall
	m.load(&shard.Output{})
}

// Check fetches all offsets: by topic name, by topic id, and without naming topics.
func (m *offsetMachine) Check(t *rapid.T) {
	m.t = t
	for _, id := range offsetGroups {
		m.check(t, id)
	}
	if n := storeOf(m.shard).OffsetStats().Committed; n != len(m.kept) {
		t.Fatalf("%d offsets by the shard's own count, want %d", n, len(m.kept))
	}
}

func (m *offsetMachine) check(t *rapid.T, id string) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = id
	for _, name := range offsetTopics {
		indexes := []int32{}
		for i := range offsetPartitions {
			indexes = append(indexes, int32(i))
		}
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: m.ids[name], Partitions: indexes})
	}
	for version := int16(8); version <= 10; version++ {
		for _, all := range []bool{false, true} {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Version = version
			ask := g
			if all {
				ask.Topics = nil
			}
			req.Groups = []kmsg.OffsetFetchRequestGroup{ask}
			got := map[offsetKey]string{}
			resp := m.handle(req, &shard.Output{}).(*kmsg.OffsetFetchResponse)
			for _, topic := range resp.Groups[0].Topics {
				for _, p := range topic.Partitions {
					if p.Offset >= 0 {
						got[offsetKey{id, m.nameOf(topic), p.Partition}] = fmt.Sprint(p.Offset, p.LeaderEpoch, *p.Metadata)
					} else if all {
						t.Fatalf("%+v among all", p)
					}
				}
			}
			want := map[offsetKey]string{}
			for k, v := range m.kept {
				if k.group == id {
					want[k] = fmt.Sprint(v.offset, v.epoch, v.metadata)
				}
			}
			if !maps.Equal(got, want) {
				t.Fatalf("version %d, all=%v: fetched %v, want %v", version, all, got, want)
			}
		}
	}
}

func (m *offsetMachine) nameOf(t kmsg.OffsetFetchResponseGroupTopic) string {
	if t.TopicID == [16]byte{} {
		return t.Topic
	}
	for name, id := range m.ids {
		if id == t.TopicID {
			return name
		}
	}
	return "?"
}

// TestGeneratedOffsetsAreAMap checks that a shard stores offsets like a map from group, topic and
// partition, across failovers, until an offset or its topic is deleted or it expires. At every
// step, the world checks that replaying the log gives the same shard.
func TestGeneratedOffsetsAreAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newOffsetMachine(t)
		t.Repeat(rapid.StateMachineActions(m))
		shardtest.CheckCompaction(t, rapid.Uint64().Draw(t, "compaction seed"), newShard, m.cfg, m.image, m.history)
		for _, name := range slices.Sorted(maps.Keys(m.ids)) {
			m.setImage(&shard.Output{}, m.deleted(name))
		}
		m.pass(time.Second, &shard.Output{})
		clear(m.groups) // fake groups never expire
		for _, id := range m.shard.GroupIDs() {
			m.shard.ReleaseID(id) // nor do they release their ids
		}
		shardtest.CheckEmpty(t, newShard, m.shard, m.history)
		if c := storeOf(m.shard).cleanup; len(c.sweeping.names)+len(c.queued.names) > 0 {
			t.Fatalf("the store retains the deleted topics %v and %v", c.sweeping, c.queued)
		}
	})
}

// FuzzOffsetRecord replays arbitrary records.
func FuzzOffsetRecord(f *testing.F) {
	key := encodeOffsetKey(offsetKey{"g", "t", 1})
	f.Add(key, encodeOffset(&committedOffset{topicID: metadata.TopicID{1}, offset: 5, commitTime: 7, expireTime: record.NoTimestamp, metadata: "m", leaderEpoch: 3}))
	f.Add(key, encodeOffset(&committedOffset{offset: 5, commitTime: 7, expireTime: 9, leaderEpoch: -1}))
	for version := int16(-1); version <= 5; version++ {
		v := kmsg.NewOffsetCommitValue()
		v.Version, v.Metadata, v.ExpireTimestamp = version, "x", 8
		f.Add(key, v.AppendTo(nil))
	}
	old := kmsg.OffsetCommitValue{Version: 1, ExpireTimestamp: -5}
	f.Add(key, old.AppendTo(nil))
	f.Add(key[:7], []byte{})
	f.Add([]byte{0, 0, 0, 1, 'g', 0xff, 0xff}, []byte{0, 4, 0})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
		err := s.Replay(shard.Record{Key: key, Value: value})
		of, keyErr := decodeOffsetKey(key)
		ok := isOffsetKey(key)
		if keyErr != nil || !ok {
			return
		}
		if (err == nil) != s.Offsets.Has(of.group) {
			t.Fatalf("error %v, there: %v", err, s.Offsets.Has(of.group))
		}
		if err != nil {
			return
		}
		if version := int16(binary.BigEndian.Uint16(value)); version < 0 || version > 4 {
			t.Fatalf("version %d is known", version)
		}
		c := *storeOf(s).byGroup[of.group].get(of.topic, of.partition)
		again, err := decodeOffset(encodeOffset(&c))
		again.partition = c.partition
		if err != nil || again != c {
			t.Fatalf("%+v became %+v: %v", c, again, err)
		}
		if err := s.Replay(shard.Record{Key: encodeOffsetKey(of)}); err != nil || len(storeOf(s).byGroup) != 0 {
			t.Fatalf("not buried by the tombstone of its own key: %v", err)
		}
	})
}
