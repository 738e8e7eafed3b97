package broker_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const trashForAMinute = "pawl.trash.retention.ms=60000"

func deleteTopicRequest(name string) kmsg.Request {
	return &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 1000, TopicNames: []string{name}}
}

func undeleteRequest(inTrash, as string) kmsg.Request {
	return wire.TrashRequest{Action: wire.TrashUndelete, Topic: inTrash, As: as}.Request()
}

// trash deletes a topic, and returns its name in the trash.
func (h securedHost) trash(name string) string {
	h.tb.Helper()
	id := h.topicID(name)
	h.want(h.call(deleteTopicRequest(name)))
	return metadata.TrashName(name, id)
}

func (h securedHost) wantTrash(names ...string) {
	h.tb.Helper()
	listing, _ := wire.TrashListingOf(h.call(wire.TrashRequest{Action: wire.TrashList}.Request()).(*kmsg.AlterPartitionAssignmentsResponse))
	if !slices.EqualFunc(listing.Topics, names, func(t wire.TrashedTopic, name string) bool { return t.TrashName == name }) {
		h.tb.Fatalf("the trash has %v, want %v", listing.Topics, names)
	}
	image := h.node.Image()
	records, _ := metadata.Decode(metadata.Encode(image.Records()))
	if restored, delta, err := metadata.Restore(image, 0, records); err != nil || restored.Hash() != image.Hash() || len(delta.Configured)+len(delta.Deleted) > 0 {
		h.tb.Fatalf("a snapshot differs from the image: %v, %v", delta, err)
	}
}

func TestTrashLooksLikeADeletionInEveryAPI(t *testing.T) {
	outcomes := func(setting string, byTrashName bool) (list []string) {
		h := newQueueHost(t, setting, "auto.create.topics.enable=false")
		h.enqueue(1)
		h.commit(1, "t")
		target := "t"
		if byTrashName {
			target = metadata.TrashName("t", h.topicID("t"))
		}
		requests := []kmsg.Request{&kmsg.MetadataRequest{Version: 12}, &kmsg.DescribeLogDirsRequest{Version: 4}, &kmsg.OffsetFetchRequest{Version: 7, Group: "t"}}
		listings := len(requests)
		for a := range api.All() {
			// The operator may elect and reassign by the name in the trash.
			if a.Client == nil || a.ACL.Public || byTrashName && (a.Key == kmsg.ElectLeaders || a.Key == kmsg.AlterPartitionAssignments) {
				continue
			}
			if a.Route == api.ShareCoordinator { // serves other brokers, and keeps the topic's state
				continue
			}
			for version := a.Client.Min; version <= a.Client.Max; version++ {
				req := a.Key.Request()
				h.aimAt(target, reflect.ValueOf(req).Elem())
				req.SetVersion(version)
				if produce, ok := req.(*kmsg.ProduceRequest); ok {
					produce.Acks = 1
				}
				requests = append(requests, req)
			}
		}
		h.want(h.call(newTopics(1, "other")))
		h.want(h.call(&kmsg.OffsetCommitRequest{Version: 8, Group: "t", Generation: -1, // keeps the group in existence
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "other", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}))
		h.trash("t")
		for i, req := range requests {
			resp := h.as("ANONYMOUS", req)
			if i < listings && strings.Contains(string(resp.(kmsg.Response).AppendTo(nil)), "t@") {
				t.Errorf("%T lists the trash", resp)
			}
			list = append(list, fmt.Sprintf("%T v%d: %v", req, req.GetVersion(), errorsIn(reflect.ValueOf(resp))))
		}
		return list
	}
	for _, byTrashName := range []bool{false, true} {
		want := outcomes("pawl.trash.retention.ms=0", byTrashName)
		for i, got := range outcomes("pawl.trash.retention.ms=86400000", byTrashName) {
			if got != want[i] {
				t.Errorf("got %s\nwant %s", got, want[i])
			}
		}
	}
}

func TestTrashKeepsTwoTopicsOfOneNameApart(t *testing.T) {
	h := newTieredHost(t, trashForAMinute)
	h.fill(10)
	h.commit(7, "readers")
	records := h.consume("t", 0, 0)
	first := h.trash("t")
	h.want(h.call(newTopics(100, "t")))
	h.wantOffset("readers", -1)
	h.commit(3, "readers")
	h.wantTrash(first)

	before := h.node.Image().Hash()
	h.want(h.call(undeleteRequest(first, "t")), kerr.TopicAlreadyExists)
	h.want(h.call(undeleteRequest(first, "a b")), kerr.InvalidTopicException)
	h.want(h.call(undeleteRequest(first, metadata.Schemas)), kerr.InvalidRequest)
	h.want(h.call(wire.TrashRequest{Action: wire.TrashPurge, Topic: "t"}.Request()), kerr.InvalidRequest)
	if h.node.Image().Hash() != before {
		t.Fatal("a rejected request has changed the metadata")
	}

	second := h.trash("t")
	h.restart()
	h.advance(20 * time.Second) // several sweeps of the object store
	h.wantTrash(first, second)
	h.want(h.call(undeleteRequest(first, "t")))
	h.wantOffset("readers", 7)
	wantStrings(t, h.consume("t", 0, 0), records...)

	h.trash("t")
	h.wantTrash(second, first)
	h.want(h.call(undeleteRequest(second, "t")))
	h.wantOffset("readers", 3)
	h.advance(55 * time.Second)
	h.wantTrash(first)
	h.until(func() bool { return len(h.storedKeys()) == 0 })
	h.wantTrash()
}

func TestTrashKeepsShareState(t *testing.T) {
	h := newQueueHost(t, trashForAMinute)
	h.configureGroup(fromEarliest)
	h.enqueue(4)
	a := h.member("a")
	wantStrings(t, a.fetch(), "0-3#1")
	wantStrings(t, a.ack(acks(0, 1, ackAccept)))
	name := h.trash("t")
	h.advance(time.Second)
	h.want(h.call(undeleteRequest(name, "t")))
	wantStrings(t, h.member("b").fetch(), "2-3#1")
}

func TestTransactionEndsInTheTrash(t *testing.T) {
	for _, version := range []int16{4, 5} {
		for commit, offset := range map[bool]int64{true: 10, false: 5} {
			h := securedHost{newTxnHost(t, trashForAMinute)}
			h.commit(5, "g")
			p := h.newProducer("x", version)
			p.write(10)
			first := h.trash("t")
			h.want(h.call(newTopics(100, "t")))
			p.sequence = 0
			h.wantCode(p.produce(), nil)
			second := h.trash("t")
			h.restart()
			p.end(commit)
			h.advance(time.Second)

			h.want(h.call(undeleteRequest(second, "t")))
			h.wantStable(2, nil)
			h.commit(99, "g")
			h.trash("t")
			h.want(h.call(undeleteRequest(first, "t")))
			h.wantStable(2, nil)
			h.wantOffset("g", offset)
		}
	}
}

func TestTrashNeedsRightsToTheCluster(t *testing.T) {
	h := newSecuredHost(t)
	h.want(h.call(setConfigs(kmsg.ConfigResourceTypeBroker, "1", trashForAMinute)), kerr.InvalidConfig)
	h.want(h.call(setConfigs(kmsg.ConfigResourceTypeBroker, "", trashForAMinute)))
	h.allow("app all topic *", "app describe cluster kafka-cluster", "admin alter cluster kafka-cluster")
	name := h.trash("t")
	list := wire.TrashRequest{Action: wire.TrashList}.Request()
	h.want(h.as("nobody", list), kerr.ClusterAuthorizationFailed)
	h.want(h.as("app", list))
	h.want(h.as("app", undeleteRequest(name, "mine")), kerr.ClusterAuthorizationFailed)
	purge := wire.TrashRequest{Action: wire.TrashPurge, Topic: name}.Request()
	h.want(h.as("app", purge), kerr.ClusterAuthorizationFailed)

	// A request that only reads lends its permission to no other.
	wire.BalanceRequest{Action: wire.BalanceStatus}.Request().UnknownTags.Each(purge.UnknownTags.Set)
	h.as("app", purge)
	wire.BalanceRequest{Action: wire.BalanceCancel}.Request().UnknownTags.Each(list.UnknownTags.Set)
	h.want(h.as("app", list), kerr.ClusterAuthorizationFailed)
	h.want(h.as("admin", undeleteRequest(name, "mine")))
}

func TestTrashHoldsALoweredRetention(t *testing.T) {
	for _, c := range []struct {
		kind              kmsg.ConfigResourceType
		name, lower, back string
	}{
		{kmsg.ConfigResourceTypeTopic, "t", "retention.ms=1", "retention.ms=-1"},
		{kmsg.ConfigResourceTypeTopic, "t", "retention.bytes=0", "retention.bytes=-1"},
		{kmsg.ConfigResourceTypeBroker, "", "log.retention.ms=1", "log.retention.ms=-1"},
		{kmsg.ConfigResourceTypeBroker, "1", "log.retention.ms=1", "log.retention.ms=-1"},
	} {
		h := tieredHost{newQueueHost(t, "pawl.trash.retention.ms=20000", "log.retention.check.interval.ms=500")}
		set := func(configs ...string) { h.want(h.call(setConfigs(c.kind, c.name, configs...))) }
		wantStart := func(after time.Duration, offset int64) {
			t.Helper()
			h.advance(after)
			h.wantOffsets(map[int64]int64{-2: offset})
		}
		h.enqueue(3)
		set(c.lower)
		wantStart(10*time.Second, 0)
		set(c.back)
		if held := slices.Collect(h.node.Image().Trash()); len(held) > 0 {
			t.Fatalf("%s: still held: %v", c.back, held[0])
		}
		set(c.lower)
		h.want(h.call(undeleteRequest(h.trash("t"), "t")))
		h.restart()
		h.wantTrash()
		wantStart(15*time.Second, 0)
		wantStart(10*time.Second, 3)

		set(c.back)
		h.enqueue(3)
		set(c.lower)
		applyNow := func(kind kmsg.ConfigResourceType, name string) {
			req := setConfigs(kind, name).(*kmsg.IncrementalAlterConfigsRequest)
			wire.SetTag(&req.Resources[0].UnknownTags, wire.TagTrashSkip, 1)
			h.want(h.call(req))
		}
		if c.kind == kmsg.ConfigResourceTypeTopic {
			applyNow(kmsg.ConfigResourceTypeBroker, "") // does not concern a topic's own setting
		}
		wantStart(2*time.Second, 3)
		applyNow(c.kind, c.name)
		wantStart(2*time.Second, 6)
	}
}

func TestTrashGivesWayBeforeTheDiskFills(t *testing.T) {
	disk := simdisk.New()
	h := securedHost{newCoordinatorHost(t, vfs.NewCache(disk, 100), "pawl.trash.retention.ms=86400000", "pawl.disk.reserve.bytes=1000000")}
	h.want(h.call(newTopics(1, "older", "newer")))
	produce := func(topic string, batches int) {
		for range batches {
			h.want(h.as("ANONYMOUS", h.produceRequest(h.batch(100_000), topic)))
			h.advance(time.Second)
		}
	}
	produce("older", 50)
	h.trash("older")
	produce("newer", 50)
	newer := h.trash("newer")
	disk.SetCapacity(disk.Used() + 2_500_000)
	produce("t", 20)
	h.wantTrash(newer)
	if got := h.node.Sample(0).Trash; got.Evictions != 1 || !strings.Contains(got.LastEviction, "older") {
		t.Errorf("reported: %+v", got)
	}

	used := disk.Used()
	h.want(h.call(wire.TrashRequest{Action: wire.TrashPurge, Topic: newer}.Request()))
	if h.advance(2 * time.Second); used-disk.Used() < 4_000_000 {
		t.Errorf("the purge has freed %d bytes", used-disk.Used())
	}
}

func TestTieredTopicGivesUpOnlyLocalCopies(t *testing.T) {
	for _, deleted := range []bool{true, false} {
		disk := simdisk.New()
		h := tieredHost{&queueHost{securedHost: securedHost{newCoordinatorHost(t, vfs.NewCache(disk, 100),
			"pawl.trash.retention.ms=86400000", "pawl.disk.reserve.bytes=1000000", "remote.log.storage.system.enable=true", "pawl.remote.url=file:///unused")}}}
		h.configureTopic("t", "remote.storage.enable=true", "segment.bytes=1000000")
		for range 25 {
			h.want(h.as("ANONYMOUS", h.produceRequest(h.batch(100_000), "t")))
		}
		h.advance(time.Second)
		log, inTrash := h.log(), ""
		if deleted {
			inTrash = h.trash("t")
		} else {
			h.configureTopic("t", "retention.bytes=1")
		}
		disk.SetCapacity(disk.Used() + 1_500_000)
		h.advance(time.Minute)
		if g, ok := h.node.Table().Summary(log); !ok || g.View.Size() > 0 {
			t.Fatalf("deleted=%t: the topic is purged, or keeps its local copies", deleted)
		}
		if deleted {
			h.want(h.call(undeleteRequest(inTrash, "t")))
		}
		h.wantRecords(0, 25)
	}
}

func TestUndeleteReplacesAnAutoCreatedTopic(t *testing.T) {
	h := newQueueHost(t, trashForAMinute)
	original, _ := h.node.Image().Topic("t")
	inTrash := h.trash("t")
	lookUp := &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true}
	lookUp.Topics = []kmsg.MetadataRequestTopic{{Topic: new("t")}}
	h.call(lookUp)
	substitute, ok := h.node.Image().Topic("t")
	if !ok {
		t.Fatal("the name is not auto-created")
	}
	h.want(h.call(undeleteRequest(inTrash, "t")), kerr.TopicAlreadyExists)
	h.want(h.call(wire.TrashRequest{Action: wire.TrashReplace, Topic: inTrash, As: "t"}.Request()))
	if back, _ := h.node.Image().Topic("t"); back.ID != original.ID {
		t.Errorf("the name belongs to %s, want %s", back.ID, original.ID)
	}
	h.wantTrash(metadata.TrashName("t", substitute.ID))
}
