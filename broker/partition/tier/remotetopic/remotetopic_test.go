package remotetopic

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestLargeTopicFitsOneRequest(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	store := simstore.New(rng, func() time.Duration { return 0 })
	var objects []remotelog.Object // 100 each of the levels 3, 1 and 0
	for i := range record.Offset(300) {
		objects = append(objects, remotelog.Object{ID: remotelog.ID{Base: i, Next: i + 1, Level: 3 >> (i / 100)}, Bytes: 1, IndexBytes: 1})
	}
	lost := storeclaim.Topic{Partitions: slices.Repeat([]storeclaim.Partition{{Objects: remotelog.AppendList(nil, objects)}}, 200)}
	for i := range lost.Partitions { // without its oldest object, a log counts as expired
		store.Set(remotelog.Partition{Partition: int32(i)}.Key(remotelog.ID{Next: 1}), []byte{0})
	}
	topic, err := Survey(store, lost)
	if err != nil {
		t.Fatal(err)
	}
	request := func() *kmsg.Tags {
		req := kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic.Request(1)}}
		if size := len(req.AppendTo(nil)); size > wire.MaxPlainFrame {
			t.Fatalf("the request has %d bytes", size)
		}
		return &req.Topics[0].UnknownTags
	}
	request()
	if err := topic.PrepareObjects(store, rng); err != nil {
		t.Fatal(err)
	}
	encoded, _ := wire.GetTagBytes(request(), wire.TagRemoteTopic)
	catalog, err := storeclaim.DecodeCatalog(encoded)
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range topic.Partitions {
		log, err := catalog.Topics[0].RemoteLog(i)
		if leaves, _, _ := p.stored.Expand(log.Objects, 0); err != nil || !slices.Equal(leaves, objects) {
			t.Fatalf("partition %d has %d of %d objects: %v", i, len(leaves), len(objects), err)
		}
	}
}

func TestOnlyANeededArchivedObjectStopsTheCopy(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	now := func() time.Duration { return 0 }
	listed, parts := remotelog.EncodeData(remotelog.Partition{}, remotelog.ID{Nonce: 1}, remotelog.Data{Batches: []record.Batch{record.Gap(0, 1, 0)}}, 100)
	for archived, want := range map[remotelog.ID]error{listed.ID: objstore.ErrArchived, {Next: 1, Nonce: 3}: nil} {
		source, key := simstore.New(rng, now), remotelog.Partition{}.Key
		source.Set(key(archived), []byte{0})
		source.Set(key(listed.ID), slices.Concat(parts...))
		source.Archived[key(archived)] = true
		topic, err := Survey(source, storeclaim.Topic{Partitions: []storeclaim.Partition{{Objects: listed.AppendTo(nil)}}})
		if err == nil {
			err = topic.PrepareObjects(simstore.New(rng, now), rng)
		}
		if !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", archived, err, want)
		}
	}
}

func TestACorruptObjectStopsTheCopyUntilItIsRestored(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	now := func() time.Duration { return 0 }
	source, to := simstore.New(rng, now), simstore.New(rng, now)
	var objects []remotelog.Object
	for base := range record.Offset(2) {
		o, parts := remotelog.EncodeData(remotelog.Partition{}, remotelog.ID{Nonce: 1}, remotelog.Data{Batches: []record.Batch{record.Gap(base, base+1, 0)}}, 100)
		source.Set(remotelog.Partition{}.Key(o.ID), slices.Concat(parts...))
		objects = append(objects, o)
	}
	key := remotelog.Partition{}.Key(objects[0].ID)
	intact, _ := source.Peek(key)
	for _, want := range []error{objstore.ErrCorrupt, nil} {
		data := slices.Clone(intact)
		if want != nil {
			data[objects[0].IndexPos()-1] ^= 1
		}
		source.Set(key, data)
		topic, err := Survey(source, storeclaim.Topic{Partitions: []storeclaim.Partition{{Objects: remotelog.AppendList(nil, objects)}}})
		if err == nil {
			err = topic.PrepareObjects(to, rng)
		}
		if copied, _ := to.Peek(key); !errors.Is(err, want) || slices.Equal(copied, intact) != (want == nil) {
			t.Errorf("got %v and %d bytes, want %v", err, len(copied), want)
		}
	}
}
