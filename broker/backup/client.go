package backup

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// brokerTimeoutMillis is how long a broker may wait for replicas or for the controller.
const brokerTimeoutMillis = 5000

// client sends the Kafka requests of a backup or restore. After a retriable error, the caller connects again and repeats
// the whole step.
type client struct {
	*kclient.Client
	env *Env
	// node serves the requests that any broker can.
	node     int32
	connects int // calls of connect, which rotates through the brokers
}

func newClient(env *Env) *client {
	return &client{Client: &kclient.Client{Runtime: env, Transport: env.Cluster, Unreachable: map[int32]error{}}, env: env}
}

func (c *client) admin() kclient.Admin { return kclient.Admin{Client: c.Client, Node: c.node} }

// topology is the cluster's metadata at one instant.
type topology struct {
	clusterID string
	brokers   []string         // the addresses of the active ones
	topics    []*kclient.Topic // without the internal ones, sorted by name
	byName    map[string]*kclient.Topic
}

func hexID(topicID [16]byte) string { return hex.EncodeToString(topicID[:]) }

// leadersOf returns the leaders of a topic, or none if it does not exist.
func (t *topology) leadersOf(topic string) []int32 {
	if info := t.byName[topic]; info != nil {
		return info.Leaders
	}
	return nil
}

func partitionsOf(topics []*kclient.Topic) (list []kclient.Route) {
	for _, t := range topics {
		for i := range t.Leaders {
			list = append(list, t.Route(int32(i)))
		}
	}
	return list
}

func send[Resp kmsg.Response](c *client, node int32, req kmsg.Request) (Resp, error) {
	return kclient.Send[Resp](c.Client, node, req)
}

// wrapf prefixes an error with its formatted subject. It returns nil for nil.
func wrapf(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}

// connect selects the next broker as c.node, and describes the cluster.
func (c *client) connect() (*topology, error) {
	clear(c.Unreachable)
	resp, err := send[*kmsg.MetadataResponse](c, kclient.AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return nil, wrapf(err, "list the brokers")
	}
	brokers := resp.Brokers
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
	if err := c.admin().AlterConfigs(kmsg.ConfigResourceTypeBroker, "", nil, validateOnly); err != nil {
		return nil, wrapf(err, "reach the controller")
	}
	resp, err := send[*kmsg.MetadataResponse](c, c.node, clustermeta.TopicsRequest())
	if err != nil {
		return nil, err
	}
	topo := &topology{clusterID: orEmpty(resp.ClusterID), byName: map[string]*kclient.Topic{}}
	for _, b := range resp.Brokers {
		topo.brokers = append(topo.brokers, fmt.Sprintf("%s:%d", b.Host, b.Port))
	}
	for _, t := range resp.Topics {
		info := kclient.NewTopic(t)
		if info.Err != nil {
			return nil, wrapf(info.Err, "topic %s", info.Name)
		}
		topo.byName[info.Name] = info
		if !metadata.IsInternal(info.Name) {
			topo.topics = append(topo.topics, info)
		}
	}
	slices.SortStableFunc(topo.topics, func(a, b *kclient.Topic) int { return strings.Compare(a.Name, b.Name) })
	return topo, nil
}

func orEmpty(s *string) string { return *cmp.Or(s, new(string)) }

// checkFeatureLevel returns an error unless the cluster supports backups.
func (c *client) checkFeatureLevel() error {
	features, err := clustermeta.ReadFeatures(c.admin(), "backup")
	if err == nil && features.Level < metadata.FloorLevel {
		return ErrFeatureLevel
	}
	return err
}

// ErrFeatureLevel means that the cluster does not support backups.
var ErrFeatureLevel = fmt.Errorf("backups need a pawl cluster at %s %d or higher; for an older one, use the pawl of its own release", metadata.FeatureName, metadata.FloorLevel)

var (
	logStart      = kclient.OffsetQuery{Timestamp: kclient.Earliest}
	highWatermark = kclient.OffsetQuery{Timestamp: kclient.Latest}
	lastStable    = kclient.OffsetQuery{Timestamp: kclient.Latest, Isolation: kclient.ReadCommitted}
)

// listedOffset is an offset of a partition. Except for the log start, it comes with the current leader epoch.
type listedOffset struct {
	offset record.Offset
	epoch  record.LeaderEpoch
}

// listOffsets returns an offset of every partition, in the same order, or an error.
func (c *client) listOffsets(partitions []kclient.Route, query kclient.OffsetQuery) (offsets []listedOffset, err error) {
	for _, p := range partitions {
		if p.Leader == kclient.NoLeader { // fail before any request, since commits may be paused
			return nil, wrapf(kerr.LeaderNotAvailable, "partition %s", p)
		}
	}
	query.TimeoutMillis = brokerTimeoutMillis
	listed, err := c.ListOffsets(partitions, query)
	for _, o := range listed {
		if o.Offset < 0 {
			return nil, cmp.Or(err, kclient.ErrIncomplete)
		}
		offsets = append(offsets, listedOffset{record.Offset(o.Offset), record.LeaderEpoch(o.LeaderEpoch)})
	}
	return offsets, nil
}
