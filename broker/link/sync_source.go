package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// sourceView is the source's metadata, as the broker Admin.Node has it.
type sourceView struct {
	kclient.Admin
	clustermeta.Features
	clusterID   string
	brokers     []int32
	topics      map[string]*kclient.Topic // those that the link may describe
	mayDescribe bool                      // the link has Describe on the cluster
}

// read selects a broker by turn, and fills in the view.
func (v *sourceView) read(turn int) error {
	resp, err := kclient.Send[*kmsg.MetadataResponse](v.Client, kclient.AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil || len(resp.Brokers) == 0 {
		return cmp.Or(err, kclient.Transient(errors.New("no broker is active")))
	}
	v.Node = brokerIDs(resp)[turn%len(resp.Brokers)]
	if v.Features, err = clustermeta.ReadFeatures(v.Admin, "link"); err != nil {
		return err
	}
	if v.isPawl() && v.Level < minSourceLevel {
		return fmt.Errorf("the source is at %s %d, and a link needs %d; upgrade it", metadata.FeatureName, v.Level, minSourceLevel)
	}
	if err = v.barrier(); err != nil && !isUnavailable(err) {
		return err
	}
	v.mayDescribe = !isDenied(err)
	if resp, err = kclient.Send[*kmsg.MetadataResponse](v.Client, v.Node, clustermeta.TopicsRequest()); err != nil {
		return err
	}
	v.clusterID, v.brokers, v.topics = *cmp.Or(resp.ClusterID, new(string)), brokerIDs(resp), topicsOf(resp)
	return nil
}

// minSourceLevel is the first level at which pawl serves all that a link asks of its source.
const minSourceLevel metadata.FeatureLevel = 13

// barrier needs Describe on the cluster. Kafka would take a Barrier for a change, so its broker proves only that it
// reaches the controller.
func (v *sourceView) barrier() error {
	if v.isPawl() {
		return Barrier(v.Client, v.Node)
	}
	req := &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: controllerTimeoutMillis, Topics: []kmsg.ListPartitionReassignmentsRequestTopic{}}
	resp, err := kclient.Send[*kmsg.ListPartitionReassignmentsResponse](v.Client, v.Node, req)
	if err != nil || resp.ErrorCode == kerr.NotController.Code { // with ZooKeeper, brokers do not forward it
		return err
	}
	return kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

func (v *sourceView) isPawl() bool { return v.Level > 0 }

func (v *sourceView) supports(api kmsg.Key) bool {
	_, ok := v.MaxVersions[api]
	return ok
}

// topicsAt asks one broker for topics by name, which tells a missing topic from a hidden one.
func (v *sourceView) topicsAt(node int32, names ...string) (map[string]*kclient.Topic, error) {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := kclient.Send[*kmsg.MetadataResponse](v.Client, node, req)
	if err != nil {
		return nil, err
	}
	topics := topicsOf(resp)
	if *cmp.Or(resp.ClusterID, new(string)) != v.clusterID || slices.ContainsFunc(names, func(name string) bool { return topics[name] == nil }) {
		return nil, kclient.ErrIncomplete
	}
	return topics, nil
}

func brokerIDs(resp *kmsg.MetadataResponse) (ids []int32) {
	for _, b := range resp.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids
}

func topicsOf(resp *kmsg.MetadataResponse) map[string]*kclient.Topic {
	topics := map[string]*kclient.Topic{}
	for _, entry := range resp.Topics {
		t := kclient.NewTopic(entry)
		topics[t.Name] = t
	}
	return topics
}

// sourceSettings is the configuration of a topic or a group, or why it is unknown.
type sourceSettings struct {
	own, inherited map[string]string
	err            error
	lacksLeader    bool // inherited may not be what one of the topic's leaders applies
}

// settings returns an entry for each name. Resources fail independently.
func (v *sourceView) settings(kind kmsg.ConfigResourceType, names []string) (map[string]sourceSettings, error) {
	all := map[string]sourceSettings{}
	for batch := range slices.Chunk(names, entriesPerRequest) {
		req := &kmsg.DescribeConfigsRequest{}
		for _, name := range batch {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
			all[name] = sourceSettings{err: kclient.ErrIncomplete}
		}
		resp, err := kclient.Send[*kmsg.DescribeConfigsResponse](v.Client, v.Node, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			own, inherited := clustermeta.SplitSettings[string](r)
			translateTimestampLimit(r, own, inherited)
			all[r.ResourceName] = sourceSettings{own: own, inherited: inherited, err: kclient.BrokerError(r.ErrorCode, r.ErrorMessage)}
		}
	}
	return all, nil
}

// topicSettings is settings with the defaults of the topics' leaders, since a broker may have its own. Of different
// retention limits it takes the one that keeps the most.
func (v *sourceView) topicSettings(names []string) (map[string]sourceSettings, error) {
	all, err := v.settings(kmsg.ConfigResourceTypeTopic, names)
	if err != nil {
		return nil, err
	}
	led := map[int32][]string{}
	for _, name := range names {
		for _, node := range slices.Compact(slices.Sorted(slices.Values(v.topics[name].Leaders))) {
			led[node] = append(led[node], name)
		}
	}
	byLeader := map[string][]sourceSettings{}
	for _, node := range slices.Sorted(maps.Keys(led)) {
		onNode := all
		if node < 0 {
			onNode = nil
		} else if node != v.Node {
			leader := sourceView{Admin: kclient.Admin{Client: v.Client, Node: node}}
			onNode, _ = leader.settings(kmsg.ConfigResourceTypeTopic, led[node]) // the fetchers report a leader that is away
		}
		for _, name := range led[node] {
			byLeader[name] = append(byLeader[name], onNode[name])
		}
	}
	for _, name := range names {
		all[name] = all[name].withDefaultsOf(byLeader[name])
	}
	return all, nil
}

func (s sourceSettings) withDefaultsOf(leaders []sourceSettings) sourceSettings {
	known := where(leaders, func(l sourceSettings) bool { return l.inherited != nil && l.err == nil })
	s.lacksLeader, s.inherited = len(known) < len(leaders), maps.Clone(s.inherited)
	for _, name := range sortedKeys(s.inherited) {
		isLimit := name == "retention.ms" || name == "retention.bytes"
		for i, l := range known {
			if value, ok := l.inherited[name]; ok && (i == 0 || isLimit && keepsMore(value, s.inherited[name])) {
				s.inherited[name] = value
			}
		}
	}
	return s
}

func keepsMore(limit, other string) bool {
	a, _ := strconv.ParseInt(limit, 10, 64)
	b, _ := strconv.ParseInt(other, 10, 64)
	return uint64(a) > uint64(b) // -1 is the highest
}

// entriesPerRequest bounds the topics or groups of a request.
const entriesPerRequest = 200

// brokerSettings returns the values that the broker a.Node reveals of some of its settings.
func brokerSettings(a kclient.Admin, names []string) (map[string]string, error) {
	resp, err := kclient.Send[*kmsg.DescribeConfigsResponse](a.Client, a.Node, &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(a.Node), ConfigNames: names}},
	})
	if err != nil || len(resp.Resources) != 1 {
		return nil, cmp.Or(err, kclient.ErrIncomplete)
	}
	values, broker := map[string]string{}, resp.Resources[0]
	for _, c := range broker.Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values, kclient.BrokerError(broker.ErrorCode, broker.ErrorMessage)
}
