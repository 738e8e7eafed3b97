package backup

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// brokerTimeoutMillis is how long a broker may wait for replicas or for the controller.
const brokerTimeoutMillis = 5000

// client sends the Kafka requests of a backup or restore through env, which is a real cluster or the simulator's. It
// does not retry them: after a transient error, one that another attempt may not have, the caller connects again and
// repeats the whole step.
type client struct {
	env *Env
	// node serves the requests that any broker can.
	node     int32
	connects int // calls of connect, which rotates through the brokers

	// Env.Lock guards the remaining fields.

	// unreachable has the brokers that have failed to respond since connect. Further requests to them fail at once.
	unreachable map[int32]error
}

// topology is the cluster's metadata at one instant.
type topology struct {
	clusterID string
	brokers   []string     // the addresses of the active ones
	topics    []*topicInfo // without the internal ones, sorted by name
	byName    map[string]*topicInfo
}

type topicInfo struct {
	name        string
	id          [16]byte
	replication int16
	leaders     []int32 // by partition; -1 for none
}

func (t *topicInfo) hexID() string { return hex.EncodeToString(t.id[:]) }

// leadersOf returns the leaders of a topic, or none if it does not exist.
func (t *topology) leadersOf(topic string) []int32 {
	if info := t.byName[topic]; info != nil {
		return info.leaders
	}
	return nil
}

type partitionRef struct {
	topic *topicInfo
	index int32
}

func (p partitionRef) leader() int32  { return p.topic.leaders[p.index] }
func (p partitionRef) String() string { return fmt.Sprintf("partition %s-%d", p.topic.name, p.index) }

func partitionsOf(topics []*topicInfo) (list []partitionRef) {
	for _, t := range topics {
		for i := range t.leaders {
			list = append(list, partitionRef{t, int32(i)})
		}
	}
	return list
}

// send makes a request to a broker. A node of -1 stands for a partition without a leader.
func send[Resp kmsg.Response](c *client, node int32, req kmsg.Request) (resp Resp, err error) {
	if node < 0 {
		return resp, kerr.LeaderNotAvailable
	}
	c.env.Lock()
	err = c.unreachable[node]
	c.env.Unlock()
	if err != nil {
		return resp, err
	}
	r, err := c.env.Cluster.Request(node, req)
	if err != nil {
		err = requestError(fmt.Errorf("%s request to node %d: %w", kmsg.NameForKey(req.Key()), node, err))
		c.env.Lock()
		defer c.env.Unlock()
		c.unreachable[node] = err
		return resp, err
	}
	return r.(Resp), nil
}

// requestError makes the error of a request transient, unless a broker has returned it, as it does for a failed login.
func requestError(err error) error {
	if _, fromBroker := errors.AsType[*kerr.Error](err); fromBroker {
		return err
	}
	return transientError{err}
}

// brokerError returns the error of a response, or nil for code 0.
func brokerError(code int16, message *string) error {
	err := kerr.TypedErrorForCode(code)
	switch {
	case err == nil:
		return nil
	case message == nil || *message == "":
		return err
	}
	return &describedError{err, *message}
}

// describedError has the broker's message in place of the general description of its code.
type describedError struct {
	code    *kerr.Error
	message string
}

func (e *describedError) Error() string { return e.code.Message + ": " + e.message }
func (e *describedError) Unwrap() error { return e.code }

// wrapf prefixes an error with its formatted subject. It returns nil for nil.
func wrapf(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}

var errIncomplete = transient("the response lacks a requested entry")

// connect selects the next broker as c.node, and describes the cluster.
func (c *client) connect() (*topology, error) {
	c.unreachable = map[int32]error{}
	r, err := c.env.Cluster.Request(AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return nil, requestError(fmt.Errorf("list the brokers: %w", err))
	}
	brokers := r.(*kmsg.MetadataResponse).Brokers
	if len(brokers) == 0 {
		return nil, transient("the cluster has no active broker")
	}
	c.node = brokers[c.connects%len(brokers)].NodeID
	c.connects++
	return c.describe()
}

// describe returns metadata with every change that was committed before the call. Later responses of c.node reflect
// those changes too.
func (c *client) describe() (*topology, error) {
	// Send an empty change of settings as a barrier. The broker forwards it to the controller, and responds only once
	// its own metadata has caught up.
	const validateOnly = true
	if err := c.alterSettings(kmsg.ConfigResourceTypeBroker, "", nil, validateOnly); err != nil {
		return nil, wrapf(err, "reach the controller")
	}
	resp, err := send[*kmsg.MetadataResponse](c, c.node, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}
	topo := &topology{clusterID: orEmpty(resp.ClusterID), byName: map[string]*topicInfo{}}
	for _, b := range resp.Brokers {
		topo.brokers = append(topo.brokers, fmt.Sprintf("%s:%d", b.Host, b.Port))
	}
	for _, t := range resp.Topics {
		info := &topicInfo{name: orEmpty(t.Topic), id: t.TopicID}
		if err := brokerError(t.ErrorCode, nil); err != nil {
			return nil, wrapf(err, "topic %s", info.name)
		}
		slices.SortStableFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		for i, p := range t.Partitions {
			info.leaders = append(info.leaders, p.Leader)
			// A partition that is being reassigned has additional replicas.
			if n := int16(len(p.Replicas)); i == 0 || n < info.replication {
				info.replication = n
			}
		}
		topo.byName[info.name] = info
		internal, err := c.isInternal(info.name)
		if err != nil {
			return nil, err
		}
		if !internal {
			topo.topics = append(topo.topics, info)
		}
	}
	slices.SortStableFunc(topo.topics, func(a, b *topicInfo) int { return strings.Compare(a.name, b.name) })
	return topo, nil
}

// isInternal reports whether an existing topic belongs to a coordinator. Below the feature level LevelSchemas, a topic
// with the name of the schema registry's is an ordinary one.
func (c *client) isInternal(topic string) (bool, error) {
	if topic != metadata.Schemas {
		return metadata.IsInternal(topic), nil
	}
	level, err := c.featureLevel()
	return level >= metadata.LevelSchemas, err
}

func orEmpty(s *string) string { return *cmp.Or(s, new(string)) }

// featureLevel returns the cluster's level, or 0 if it is not a pawl cluster.
func (c *client) featureLevel() (metadata.FeatureLevel, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "pawl", "backup"
	resp, err := send[*kmsg.ApiVersionsResponse](c, c.node, req)
	if err != nil {
		return 0, err
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == metadata.FeatureName {
			return metadata.FeatureLevel(f.MaxVersionLevel), nil
		}
	}
	return 0, brokerError(resp.ErrorCode, nil)
}

// checkFeatureLevel returns an error unless the cluster supports backups.
func (c *client) checkFeatureLevel() error {
	level, err := c.featureLevel()
	if err == nil && level < metadata.LevelObjectStorage {
		return ErrFeatureLevel
	}
	return err
}

// ErrFeatureLevel means that the cluster does not support backups.
var ErrFeatureLevel = fmt.Errorf("backups need a pawl cluster at %s %d; run pawl cluster upgrade", metadata.FeatureName, metadata.LevelObjectStorage)

// offsetQuery selects the offset that listOffsets returns.
type offsetQuery struct {
	timestamp int64
	isolation int8
}

var (
	logStart      = offsetQuery{timestamp: -2}
	highWatermark = offsetQuery{timestamp: -1}
	lastStable    = offsetQuery{timestamp: -1, isolation: 1}
)

// listedOffset is an offset of a partition. Except for the log start, it comes with the current leader epoch.
type listedOffset struct {
	offset record.Offset
	epoch  record.LeaderEpoch
}

// listOffsetsRequests returns the leaders of the partitions, in order of appearance, and the request for each.
func listOffsetsRequests(partitions []partitionRef, query offsetQuery) ([]int32, map[int32]*kmsg.ListOffsetsRequest, error) {
	var leaders []int32
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for _, p := range partitions {
		if p.leader() < 0 {
			return nil, nil, wrapf(kerr.LeaderNotAvailable, "%s", p)
		}
		req := requests[p.leader()]
		if req == nil {
			req = kmsg.NewPtrListOffsetsRequest()
			req.IsolationLevel, req.TimeoutMillis = query.isolation, brokerTimeoutMillis
			requests[p.leader()] = req
			leaders = append(leaders, p.leader())
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.topic.name {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic.name})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: query.timestamp,
		})
	}
	return leaders, requests, nil
}

// listOffsets returns an offset of each partition, in the same order. The partitions of one topic must be adjacent.
func (c *client) listOffsets(partitions []partitionRef, query offsetQuery) ([]listedOffset, error) {
	leaders, requests, err := listOffsetsRequests(partitions, query)
	if err != nil {
		return nil, err
	}
	type key struct {
		topic string
		index int32
	}
	positions := map[key]int{}
	for i, p := range partitions {
		positions[key{p.topic.name, p.index}] = i
	}
	offsets := slices.Repeat([]listedOffset{{offset: -1}}, len(partitions))
	err = c.env.forEach(len(leaders), requestWorkers, func(i int) error {
		resp, err := send[*kmsg.ListOffsetsResponse](c, leaders[i], requests[leaders[i]])
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := brokerError(p.ErrorCode, nil); err != nil {
					return wrapf(err, "partition %s-%d", t.Topic, p.Partition)
				}
				if position, ok := positions[key{t.Topic, p.Partition}]; ok {
					offsets[position] = listedOffset{record.Offset(p.Offset), record.LeaderEpoch(p.LeaderEpoch)}
				}
			}
		}
		return nil
	})
	if err == nil && slices.ContainsFunc(offsets, func(o listedOffset) bool { return o.offset < 0 }) {
		err = errIncomplete
	}
	return offsets, err
}
