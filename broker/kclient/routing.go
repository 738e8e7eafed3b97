package kclient

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
)

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// String truncates a name that is too long to be valid.
func (tp TopicPartition) String() string { return fmt.Sprintf("%.300s-%d", tp.Topic, tp.Partition) }

// Compare orders by topic, and then by partition.
func (tp TopicPartition) Compare(other TopicPartition) int {
	return cmp.Or(cmp.Compare(tp.Topic, other.Topic), cmp.Compare(tp.Partition, other.Partition))
}

// Route says where the requests for a partition go.
type Route struct {
	TopicPartition
	TopicID [16]byte
	Leader  int32
	// Err is why the partition was not found. Requests for it fail with this error.
	Err error
}

// Router finds partitions in metadata that the caller already has.
type Router interface {
	Route(TopicPartition) Route
}

// topicNamer is a Router that also knows all topic ids.
type topicNamer interface {
	// TopicName returns "" for an unknown id.
	TopicName(id [16]byte) string
}

// Topic is a topic of a Metadata response.
type Topic struct {
	Name           string
	ID             [16]byte
	Internal       bool
	Replication    int16   // the fewest replicas of a partition
	MaxReplication int16   // the most
	FollowsSize    bool    // its replicas follow the cluster's size; only clustermeta.TopicsRequest tells
	Leaders        []int32 // by partition
	Err            error
}

// NewTopic converts an entry of a Metadata response, whose partitions may be in any order.
func NewTopic(entry kmsg.MetadataResponseTopic) *Topic {
	t := &Topic{Name: orEmpty(entry.Topic), ID: entry.TopicID, Internal: entry.IsInternal, Err: kerr.ErrorForCode(entry.ErrorCode)}
	t.FollowsSize = backupwire.FollowsSize.In(&entry.UnknownTags)
	byIndex := func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) }
	for i, p := range slices.SortedStableFunc(slices.Values(entry.Partitions), byIndex) {
		t.Leaders = append(t.Leaders, p.Leader)
		// A partition that is being reassigned has additional replicas, unless the request is clustermeta.TopicsRequest.
		if n := int16(len(p.Replicas)); i == 0 || n < t.Replication {
			t.Replication = n
		}
		t.MaxReplication = max(t.MaxReplication, int16(len(p.Replicas)))
	}
	return t
}

// Route returns the route to one of the topic's partitions.
func (t *Topic) Route(partition int32) Route {
	tp := TopicPartition{t.Name, partition}
	if partition < 0 || int(partition) >= len(t.Leaders) {
		return Route{TopicPartition: tp, Leader: NoLeader, Err: cmp.Or[error](t.Err, kerr.UnknownTopicOrPartition)}
	}
	return Route{TopicPartition: tp, TopicID: t.ID, Leader: t.Leaders[partition]}
}

// Topics asks any broker for the named topics, without creating them. The result has an entry for each name, even
// after an error.
func (c *Client) Topics(names ...string) (map[string]*Topic, error) {
	if len(names) == 0 { // the request would ask for all topics
		return nil, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := Send[*kmsg.MetadataResponse](c, AnyNode, req)
	topics := map[string]*Topic{}
	for _, t := range req.Topics {
		topics[*t.Topic] = &Topic{Name: *t.Topic, Err: cmp.Or(err, ErrIncomplete)}
	}
	if err == nil {
		for _, t := range resp.Topics {
			topics[orEmpty(t.Topic)] = NewTopic(t)
		}
	}
	return topics, err
}

// Routes returns the current route to each partition, in the same order.
func (c *Client) Routes(partitions ...TopicPartition) (routes []Route) {
	if c.Router != nil {
		for _, tp := range partitions {
			routes = append(routes, c.Router.Route(tp))
		}
		return routes
	}
	var names []string
	for _, tp := range partitions {
		names = append(names, tp.Topic)
	}
	topics, _ := c.Topics(names...) // each topic has the error too
	for _, tp := range partitions {
		routes = append(routes, topics[tp.Topic].Route(tp.Partition))
	}
	return routes
}

// topicNames omits unknown ids.
func (c *Client) topicNames(ids [][16]byte) (map[[16]byte]string, error) {
	names := map[[16]byte]string{}
	req := kmsg.NewPtrMetadataRequest()
	for _, id := range ids {
		if namer, ok := c.Router.(topicNamer); ok {
			names[id] = namer.TopicName(id)
		} else {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: id})
		}
	}
	if len(req.Topics) == 0 {
		return names, nil
	}
	resp, err := Send[*kmsg.MetadataResponse](c, AnyNode, req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		names[t.TopicID] = orEmpty(t.Topic)
	}
	return names, nil
}

// FindCoordinator asks a broker for a group's coordinator. That also creates __consumer_offsets if it is missing.
func (c *Client) FindCoordinator(via int32, group string) (node int32, err error) {
	return c.findCoordinator(via, CoordinatorKey{Name: group})
}

func (c *Client) findCoordinator(via int32, key CoordinatorKey) (node int32, err error) {
	const firstBatchedVersion = 4
	req := &kmsg.FindCoordinatorRequest{CoordinatorType: key.Type, CoordinatorKey: key.Name, CoordinatorKeys: []string{key.Name}}
	resp, err := Send[*kmsg.FindCoordinatorResponse](c, via, req)
	switch {
	case err != nil:
		return 0, err
	case resp.Version < firstBatchedVersion:
		return resp.NodeID, BrokerError(resp.ErrorCode, resp.ErrorMessage)
	case len(resp.Coordinators) != 1:
		return 0, ErrIncomplete
	}
	found := resp.Coordinators[0]
	return found.NodeID, BrokerError(found.ErrorCode, found.ErrorMessage)
}
