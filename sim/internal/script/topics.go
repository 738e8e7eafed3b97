package script

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// topicModel has the replication factor of each partition, by topic.
type topicModel map[string][]int

const defaultPartitions = 2

// changeTopics sends requests that mix valid and invalid entries. Exactly the valid ones must take effect, unless the
// request only validates, and the same node must show that at once.
func changeTopics(e *env) {
	e.boot(pick[int64](e.rng, 1, 3), 3, cluster.Setting("num.partitions", defaultPartitions), cluster.Setting("default.replication.factor", 1), e.drawTrash())
	model := topicModel{}
	for range 30 {
		next, to := maps.Clone(model), e.anyNode()
		names, validateOnly := someOf(e.rng, "a.b", "a_b", "c", "C"), e.oneIn(3)
		switch e.rng.IntN(5) {
		case 0, 1:
			next.create(e, to, names, validateOnly)
		case 2, 3:
			next.grow(e, to, names, validateOnly)
		default:
			next.delete(e, to, names)
			validateOnly = false
		}
		if !validateOnly {
			model = next
		}
		if e.oneIn(30) {
			e.restart(to)
		}
		listed := topicModel{}
		for _, t := range e.request(to, &kmsg.MetadataRequest{}).(*kmsg.MetadataResponse).Topics {
			for _, p := range t.Partitions {
				listed[*t.Topic] = append(listed[*t.Topic], len(p.Replicas))
			}
		}
		e.requireEqual("the replicas of each partition", listed, model)
		e.settle()
	}
}

func (m topicModel) create(e *env, to node, names []string, validateOnly bool) {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, ValidateOnly: validateOnly}
	var want []error
	for _, name := range names {
		t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
		partitions, factor := defaultPartitions, 1
		var err error
		switch e.rng.IntN(8) {
		case 0:
			t.NumPartitions, err = pick[int32](e.rng, 0, -2), kerr.InvalidPartitions
		case 1:
			t.ReplicationFactor, err = pick(e.rng, 0, -2, int16(len(e.Machines)+1)), kerr.InvalidReplicationFactor
		case 2:
			t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.ms", Value: pick(e.rng, nil, new("0"))}}
			err = kerr.InvalidConfig
		case 3:
			t.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: ids(invalidReplicas(e))}}
			err = kerr.InvalidReplicaAssignment
		case 4, 5:
			partitions, factor = 1, 1+e.rng.IntN(len(e.Machines))
			t.NumPartitions, t.ReplicationFactor = int32(partitions), int16(factor)
		}
		colliding := strings.NewReplacer(".", "_", "_", ".").Replace(name)
		err = cmp.Or(errorIf(m[name] != nil, kerr.TopicAlreadyExists), errorIf(m[colliding] != nil, kerr.InvalidTopicException), err)
		if e.oneIn(10) {
			req.Topics, err = append(req.Topics, t), kerr.InvalidRequest
		}
		if err == nil {
			m[name] = slices.Repeat([]int{factor}, partitions)
		}
		req.Topics, want = append(req.Topics, t), append(want, err)
	}
	e.request(to, req, want...)
}

// invalidReplicas returns replicas with a repeated or an unknown node.
func invalidReplicas(e *env) []node { return pick(e.rng, []node{1, 1}, []node{1, 9}, []node{-1}) }

func (m topicModel) grow(e *env, to node, names []string, validateOnly bool) {
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: timeoutMillis, ValidateOnly: validateOnly}
	var want []error
	for _, name := range names {
		added := pick(e.rng, -1, 0, 1, 1, 2)
		t := kmsg.CreatePartitionsRequestTopic{Topic: name, Count: int32(len(m[name]) + added)}
		err := cmp.Or(errorIf(m[name] == nil, kerr.UnknownTopicOrPartition), errorIf(added <= 0, kerr.InvalidPartitions))
		if err == nil && e.oneIn(2) {
			replicas := someOf(e.rng, e.NodeIDs()...)
			t.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: ids(replicas)}}
			err = errorIf(added != 1 || len(replicas) != m[name][0], kerr.InvalidReplicaAssignment)
		}
		if err == nil {
			m[name] = slices.Repeat(m[name][:1], int(t.Count))
		}
		req.Topics, want = append(req.Topics, t), append(want, err)
	}
	e.request(to, req, want...)
}

func (m topicModel) delete(e *env, to node, names []string) {
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: timeoutMillis}
	var want []error
	for _, name := range names {
		t := kmsg.DeleteTopicsRequestTopic{Topic: &name}
		if existing, ok := e.image().Topic(name); ok && e.oneIn(2) {
			t = kmsg.DeleteTopicsRequestTopic{TopicID: existing.ID}
		}
		err := errorIf(m[name] == nil, kerr.UnknownTopicOrPartition)
		if e.oneIn(5) {
			req.Topics, err = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name}), kerr.InvalidRequest
		}
		if err == nil {
			delete(m, name)
		}
		req.Topics, want = append(req.Topics, t), append(want, err)
	}
	e.request(to, req, want...)
}
