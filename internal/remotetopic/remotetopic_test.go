package remotetopic

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
	"github.com/pawlbroker/pawl/internal/storeclaim"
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
