package offsets

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage/record"
)

// loggedOffset is a record of the offsets log.
type loggedOffset struct {
	key    offsetKey
	offset record.Offset
	open   record.ProducerID // 0 once it has taken effect
}

// pendingModel has the rule that compaction relies on: a key's value is its last record that is plain or of a committed
// transaction. Its log has neither aborted nor deleted records.
type pendingModel struct {
	*statetest.Case
	shard *shard.Shard
	log   []loggedOffset
	last  record.Offset
}

var pendingKeys = []offsetKey{{"g", "t", 0}, {"g", "t", 1}, {"g", "u", 0}, {"h", "t", 0}}

func TestGeneratedPendingOffsetsFollowTheLog(t *testing.T) {
	statetest.Check(t, 10, func(c *statetest.Case) {
		m := &pendingModel{Case: c}
		m.load()
		c.Run(80, m.check,
			statetest.Do("commit", 12, m.commit),
			statetest.Do("marker", 5, m.mark),
			statetest.Do("delete an offset", 1, m.deleteOffset),
			statetest.Do("delete a group", 1, m.deleteGroup),
			statetest.Do("load the compacted log", 1, m.load),
		)
	}, "open transaction in a load", "tombstone in an open transaction")
}

func (m *pendingModel) must(err error) { m.Require(err == nil, "replay: %v", err) }

func (m *pendingModel) replay(l loggedOffset) {
	r := shard.Record{Key: encodeOffsetKey(l.key), Value: encodeOffset(&committedOffset{offset: l.offset})}
	if l.open == 0 {
		m.must(m.shard.Replay(r))
	} else {
		m.must(storeOf(m.shard).ReplayTransactional(l.open, false, r))
	}
}

func (m *pendingModel) load() {
	m.shard = newShard(shard.DefaultConfig(), nil, metadata.Image{})
	for _, l := range m.log {
		m.Reached("open transaction in a load", l.open != 0)
		m.replay(l)
	}
}

func (m *pendingModel) commit() {
	m.last++
	l := loggedOffset{statetest.Pick(m.Case, pendingKeys...), m.last, record.ProducerID(m.IntN(4))}
	m.log = append(m.log, l)
	m.replay(l)
}

func (m *pendingModel) mark() {
	id, commit := record.ProducerID(1+m.IntN(3)), byte(m.IntN(2))
	m.must(storeOf(m.shard).ReplayTransactional(id, true, shard.Record{Key: []byte{0, 0, 0, commit}}))
	m.log = slices.DeleteFunc(m.log, func(l loggedOffset) bool { return l.open == id && commit == 0 })
	for i := range m.log {
		if m.log[i].open == id {
			m.log[i].open = 0
		}
	}
}

func (m *pendingModel) deleteOffset() {
	key := statetest.Pick(m.Case, pendingKeys...)
	m.must(m.shard.Replay(shard.Record{Key: encodeOffsetKey(key)}))
	m.log = slices.DeleteFunc(m.log, func(l loggedOffset) bool {
		m.Reached("tombstone in an open transaction", l.key == key && l.open != 0)
		return l.key == key
	})
}

func (m *pendingModel) deleteGroup() {
	var out shard.Output
	m.shard.Offsets.TombstoneAll("g", &out)
	for _, r := range out.Records {
		m.must(m.shard.Replay(r))
	}
	m.log = slices.DeleteFunc(m.log, func(l loggedOffset) bool { return l.key.group == "g" })
}

func (m *pendingModel) check() {
	for _, key := range pendingKeys {
		var got, want struct {
			offset             record.Offset
			unstable, hasGroup bool
		}
		for _, l := range m.log {
			want.hasGroup = want.hasGroup || l.key.group == key.group
			want.unstable = want.unstable || l.key == key && l.open != 0
			if l.key == key && l.open == 0 {
				want.offset = l.offset
			}
		}
		group := storeOf(m.shard).byGroup[key.group]
		if c := group.get(key.topic, key.partition); c != nil {
			got.offset = c.offset
		}
		got.unstable, got.hasGroup = group.hasPendingOffset(key.topic, key.partition), m.shard.Offsets.Has(key.group)
		m.Require(got == want, "%v is %+v, want %+v", key, got, want)
	}
}

// FuzzReplayTransactional checks that an abort leaves nothing of any record.
func FuzzReplayTransactional(f *testing.F) {
	f.Add(false, encodeOffsetKey(offsetKey{"g", "t", 0}), encodeOffset(&committedOffset{}))
	f.Add(true, []byte{0, 0, 0, 1}, []byte{})
	f.Fuzz(func(t *testing.T, control bool, key, value []byte) {
		s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
		if err := storeOf(s).ReplayTransactional(1, control, shard.Record{Key: key, Value: value}); (err == nil && !control) != (len(storeOf(s).byGroup) > 0) {
			t.Fatalf("error %v with %d groups", err, len(storeOf(s).byGroup))
		}
		if err := storeOf(s).ReplayTransactional(1, true, shard.Record{Key: make([]byte, 4)}); err != nil || len(storeOf(s).byGroup)+len(storeOf(s).pendingTxns) > 0 {
			t.Fatalf("after the abort: error %v, groups %v", err, s.GroupIDs())
		}
	})
}
