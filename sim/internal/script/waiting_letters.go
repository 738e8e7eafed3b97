package script

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/sharegroup"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

const (
	defaultLetterTopic = "dlq." + group
	letterNode         = 2 // leads only the topic that a script prepares for dead letters
)

// A letterObstacle makes a group's default dead letters wait, until the returned function is called.
type letterObstacle func(*env) (remove func())

var letterObstacles = []letterObstacle{
	func(e *env) func() { // a full disk
		e.createLetterTopic()
		disk := e.Machine(letterNode).Disk
		disk.SetCapacity(disk.Used())
		e.await("the disk is full", func() bool { return e.Machine(letterNode).Node.Table().Disk().Full })
		return func() { disk.SetCapacity(-1) }
	},
	func(e *env) func() { // no leader
		e.createLetterTopic()
		e.stop(letterNode)
		return func() { e.start(letterNode) }
	},
	func(e *env) func() { // a limit that no dead letter meets
		e.createLetterTopic()
		e.configureLetterTopic("max.message.bytes", "100")
		e.settle()
		return func() { e.configureLetterTopic("max.message.bytes", "100000") }
	},
	func(e *env) func() { // a lookup, which creates an ordinary topic
		e.send(e.conns, 1, kafka.AutoCreateRequest(defaultLetterTopic))()
		e.await("the lookup creates its topic", func() bool {
			_, exists := e.image().Topic(defaultLetterTopic)
			return exists
		})
		return e.forbidLetterTopics()
	},
	func(e *env) func() { // a name that collides
		e.create("dlq_"+group, 1, 1)
		return e.forbidLetterTopics()
	},
}

// forbidLetterTopics keeps the brokers from creating dead-letter topics. Afterwards they must find a free name.
func (e *env) forbidLetterTopics() (allow func()) {
	const setting = "errors.deadletterqueue.auto.create.topics.enable"
	e.configure(allBrokers, setting, "false")
	e.settle()
	return func() { e.configure(allBrokers, setting, "true") }
}

func (e *env) createLetterTopic() {
	e.create(defaultLetterTopic, 1, letterNode)
	e.configureLetterTopic(sharegroup.DeadLetterEnable, "true")
	e.settle()
}

func (e *env) configureLetterTopic(name, value string) {
	e.request(1, kafka.SetConfigRequest(kmsg.ConfigResourceTypeTopic, defaultLetterTopic, name, value))
}

// passWaitingLetters has a worker reject some of many jobs beside an obstacle. It must get all the others, each until it
// has accepted or rejected it, and the group's start offset must wait for the dead letters. Those are copies of the jobs,
// unless the jobs' disk has little room.
func passWaitingLetters(e *env) {
	locks := 2 + e.rng.Int64N(6)
	e.config.Cleanup.ReserveBytes = 16 << 20
	e.boot(2, 1, cluster.Setting("offsets.topic.num.partitions", 1), cluster.Setting("share.coordinator.state.topic.num.partitions", 1),
		cluster.Setting("offsets.topic.replication.factor", 1), cluster.Setting("share.coordinator.state.topic.replication.factor", 1),
		cluster.Setting("group.share.min.partition.max.record.locks", 1), cluster.Setting("group.share.partition.max.record.locks", locks))
	e.configure(allBrokers, "compression.type", "uncompressed") // so that checkLetters finds the keys
	e.create(topic, 1, 1)
	w := &queueWorker{env: e, member: "share-member-0000001AA"}
	w.prepare()
	if e.oneIn(3) {
		w.takeRoom()
	}
	remove := pick(e.rng, letterObstacles...)(e)
	for range 1 + e.rng.IntN(2) {
		w.finishJobs(3 * locks)
		if e.oneIn(2) {
			w.restartLeader()
		}
	}
	e.under(share.CheckDeadLetters, func() { e.requireEqual("the start offset", w.startOffset(), slices.Min(w.rejected)) })
	remove()
	e.under(share.CheckDrained, func() {
		e.await("the start offset passes the rejected jobs", func() bool { return w.startOffset() == w.produced })
	})
	e.under(share.CheckDeadLetters, w.checkLetters)
}

// queueWorker is the only worker of a share group, with its model of the jobs.
type queueWorker struct {
	*env
	member    string
	epoch     int32 // of its session
	produced  int64
	rejected  []int64
	lacksRoom bool
}

// prepare lets the group start at the first job. Its state is on node 1, which has no obstacle.
func (w *queueWorker) prepare() {
	w.retry(&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}})
	w.retry(&kmsg.FindCoordinatorRequest{CoordinatorType: 2, CoordinatorKeys: []string{group + ":" + w.topicID(topic).String() + ":0"}})
	for _, name := range []string{metadata.ConsumerOffsets, metadata.ShareGroupState} {
		move := reassignment(1)
		move.Topics[0].Topic = name
		w.request(1, move)
		w.await(name+" has moved", func() bool {
			p, _ := w.image().Partition(w.topicID(name), 0)
			return slices.Equal(p.Replicas, []node{1})
		})
	}
	w.retry(&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}},
	}}})
}

// takeRoom leaves the jobs' disk less than a tenth of its size above the reserve.
func (w *queueWorker) takeRoom() {
	m := w.Machine(1)
	m.Disk.SetCapacity(m.Disk.Used() + w.config.Cleanup.ReserveBytes*21/20)
	w.await("the disk is measured", func() bool { return m.Node.Table().Disk().TotalBytes > 0 })
	w.lacksRoom = true
}

// restartLeader does not wait for the cluster to settle, since a full node may store no metadata.
func (w *queueWorker) restartLeader() {
	w.stop(1)
	w.start(1)
	m := w.Machine(1)
	w.await("the node leads again", func() bool { return m.Node != nil && m.Serving() && w.replica(1).Leads })
	w.conns = w.connect() // a reset of the old ones may still be on its way
	w.startOffset()       // waits for the coordinators
	w.epoch = 0
}

// finishJobs produces jobs, and then works until it has accepted or rejected each. It rejects the second.
func (w *queueWorker) finishJobs(count int64) {
	const accept, release, reject = 1, 2, 3
	first := w.produced
	var open []int64
	for range count {
		w.produce(acksAll, message{})
		open = append(open, w.produced)
		w.produced++
	}
	var acks []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	for lastDelivery := w.Kernel.Now(); len(open)+len(acks) > 0; {
		w.require(w.Kernel.Now().Sub(lastDelivery) < waitLimit, "the jobs %v are not delivered after the rejection of %v", open, w.rejected)
		acquired := w.fetch(acks)
		acks = nil
		for _, r := range acquired {
			lastDelivery = w.Kernel.Now()
			for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
				w.under(share.CheckConfirmed, func() { w.require(slices.Contains(open, offset), "the finished job %d is delivered again", offset) })
				kind := pick[int8](w.rng, accept, accept, accept, accept, release, reject)
				if offset == first+1 || kind == release && r.DeliveryCount > 2 {
					kind = reject
				}
				if kind == reject {
					w.rejected = append(w.rejected, offset)
				}
				if kind != release {
					open = slices.DeleteFunc(open, func(o int64) bool { return o == offset })
				}
				acks = append(acks, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{kind}})
			}
		}
	}
}

// fetch sends acknowledgements, which must succeed, and returns the next jobs.
func (w *queueWorker) fetch(acks []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord {
	resp := w.request(1, &kmsg.ShareFetchRequest{
		GroupID: new(group), MemberID: &w.member, ShareSessionEpoch: w.epoch,
		MaxWaitMillis: 200, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: pick[int32](w.rng, 1, 3, 100), BatchSize: 100,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: w.topicID(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: acks}}}},
	}).(*kmsg.ShareFetchResponse)
	w.epoch++
	if len(resp.Topics) == 0 {
		return nil
	}
	w.requireEqual("the error of an acknowledgement", resp.Topics[0].Partitions[0].AcknowledgeErrorCode, int16(0))
	return resp.Topics[0].Partitions[0].AcquiredRecords
}

func (w *queueWorker) startOffset() int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}},
	}}}
	w.retry(req)
	return w.request(1, req).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0].StartOffset
}

// checkLetters checks that the topics that take dead letters have one for each rejected job, and the others none.
func (w *queueWorker) checkLetters() {
	var letters int64
	for t := range w.image().Topics() {
		if t.Name == topic || metadata.IsInternal(t.Name) {
			continue
		}
		var records int64
		for p := range w.image().Partitions(t.ID) {
			req := kafka.FetchRequest(history.Partition{Topic: t.Name, Index: p.Index}, 0, 1<<20)
			fetched := kafka.FetchedPartition(w.request(p.Leader, req))
			records += fetched.HighWatermark
			if fetched.HighWatermark > 0 {
				w.requireEqual("the dead letters have their jobs' keys", bytes.Contains(fetched.RecordBatches, []byte("key")), !w.lacksRoom)
			}
		}
		isMarked := slices.Contains(t.Configs, metadata.Config{Name: sharegroup.DeadLetterEnable, Value: "true"})
		w.require(isMarked || records == 0, "topic %s has %d dead letters, but not the setting for them", t.Name, records)
		letters += records
	}
	w.require(letters >= int64(len(w.rejected)), "the rejected jobs %v have %d dead letters", w.rejected, letters)
}
