package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// AlterConfigs and IncrementalAlterConfigs
//
// Behavior:
//   - Topics, groups and brokers can be altered, and the broker without a name
//     stands for all of them (KIP-226). The node that receives a request alters
//     its logger itself. Client metrics subscriptions (KIP-714) are rejected,
//     since pawl collects no client metrics.
//   - Resources are changed or refused one by one, each as a whole. One that
//     occurs twice is refused each time, with INVALID_REQUEST, and so is one in
//     which a name occurs twice, or has no value where it needs one.
//   - AlterConfigs takes the place of everything that is set for a resource.
//     IncrementalAlterConfigs (KIP-339) sets, deletes, or adds to and takes from
//     a list, beginning from its default if nothing is set. Names that do not
//     exist can be deleted.
//   - What a topic may not have is INVALID_CONFIG. What a broker may not have,
//     or cannot change while it runs, is INVALID_REQUEST, as in Kafka.
//   - A topic that does not exist is UNKNOWN_TOPIC_OR_PARTITION, a broker
//     BROKER_ID_NOT_REGISTERED; any broker's configuration can be changed
//     through any other.
//   - min.insync.replicas is the topics' or all brokers', and for one broker
//     INVALID_CONFIG: the controller acts on it (KIP-966). Where it becomes no
//     more than the replicas that are in sync, those that left the ISR before
//     may not lead any more, because they will lack what is committed from then
//     on.
//   - With validate-only all is decided and nothing recorded.

func init() { handle((*Controller).AlterConfigs) }

// AlterConfigs decides about the whole configuration of resources.
func (c *Controller) AlterConfigs(m metadata.Image, req *kmsg.AlterConfigsRequest) Result {
	resp := kmsg.NewPtrAlterConfigsResponse()
	resp.Version = req.Version
	resp.Resources = []kmsg.AlterConfigsResponseResource{}
	times := map[resource]int{}
	for i := range req.Resources {
		times[resource{req.Resources[i].ResourceType, req.Resources[i].ResourceName}]++
	}
	d := c.draft(m)
	for i := range req.Resources {
		asked := &req.Resources[i]
		r := resource{asked.ResourceType, asked.ResourceName}
		ops := make([]configOp, len(asked.Configs))
		for j := range asked.Configs {
			ops[j] = configOp{asked.Configs[j].Name, kmsg.IncrementalAlterConfigOpSet, asked.Configs[j].Value}
		}
		err := d.alter(r, times[r], ops, true)
		dr := kmsg.NewAlterConfigsResponseResource()
		dr.ResourceType, dr.ResourceName = asked.ResourceType, asked.ResourceName
		dr.ErrorCode, dr.ErrorMessage = wire.Code(err), wire.Message(err)
		resp.Resources = append(resp.Resources, dr)
	}
	if req.ValidateOnly {
		return Result{Response: resp}
	}
	return Result{Records: d.records, Response: resp}
}

func init() { handle((*Controller).IncrementalAlterConfigs) }

// IncrementalAlterConfigs decides about changes of the configuration of
// resources.
func (c *Controller) IncrementalAlterConfigs(m metadata.Image, req *kmsg.IncrementalAlterConfigsRequest) Result {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	resp.Version = req.Version
	resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{}
	times := map[resource]int{}
	for i := range req.Resources {
		times[resource{req.Resources[i].ResourceType, req.Resources[i].ResourceName}]++
	}
	d := c.draft(m)
	for i := range req.Resources {
		asked := &req.Resources[i]
		r := resource{asked.ResourceType, asked.ResourceName}
		err := d.alter(r, times[r], incrementalOps(asked), false)
		dr := kmsg.NewIncrementalAlterConfigsResponseResource()
		dr.ResourceType, dr.ResourceName = asked.ResourceType, asked.ResourceName
		dr.ErrorCode, dr.ErrorMessage = wire.Code(err), wire.Message(err)
		resp.Resources = append(resp.Resources, dr)
	}
	if req.ValidateOnly {
		return Result{Response: resp}
	}
	return Result{Records: d.records, Response: resp}
}

// resource is what has a configuration.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// alter decides about one resource, which is in the request so many times.
// What is set and not named goes if ops are all there is to be.
func (d *draft) alter(r resource, times int, ops []configOp, all bool) error {
	if times > 1 {
		return fmt.Errorf("%w: the resource occurs %d times in the request", metadata.ErrInvalidRequest, times)
	}
	if err := checkOps(ops); err != nil {
		return err
	}
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		return d.alterTopic(r.name, ops, all)
	case kmsg.ConfigResourceTypeBroker:
		return d.alterBroker(r.name, ops, all)
	case kmsg.ConfigResourceTypeGroupConfig:
		return d.alterGroup(r.name, ops, all)
	case kmsg.ConfigResourceTypeClientMetrics:
		return alterClientMetrics(r.name, ops)
	}
	return fmt.Errorf("%w: configs of resource type %d cannot be altered", metadata.ErrInvalidRequest, r.kind)
}

func (d *draft) alterTopic(name string, ops []configOp, all bool) error {
	t, found := d.image.Topic(name)
	var was []metadata.Config
	if found {
		was = t.Configs
	}
	is, err := changed(was, ops, all, metadata.TopicConfigs())
	if err != nil {
		return err
	}
	if name == "" {
		return fmt.Errorf("%w: the topic name is empty; set defaults for topics in the cluster-wide broker config", metadata.ErrInvalidRequest)
	}
	if err := metadata.ValidateTopicName(name); err != nil {
		return err
	}
	if _, err := metadata.ValidateTopicConfigs(is, d.broker()); err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%w: %s", metadata.ErrUnknownTopic, name)
	}
	if err := checkCleanupPolicy(name, was, is); err != nil {
		return err
	}
	var records []metadata.Record
	diff(was, is, func(c metadata.Config, unset bool) {
		records = append(records, &metadata.ConfigureTopic{Topic: t.ID, Name: c.Name, Value: c.Value, Unset: unset})
	})
	return d.configure(records, func(next metadata.Image) []metadata.Record { return unelectable(next, t.ID) })
}

func (d *draft) alterBroker(name string, ops []configOp, all bool) error {
	node := metadata.EveryBroker
	if name != "" {
		n, err := strconv.ParseInt(name, 10, 32)
		if err != nil || n < 0 {
			return fmt.Errorf("%w: broker id %q is not a number", metadata.ErrInvalidRequest, name)
		}
		node = metadata.NodeID(n)
	}
	was := slices.DeleteFunc(d.image.BrokerConfigs(node), setByNode)
	is, err := changed(was, ops, all, metadata.BrokerConfigs())
	if err != nil {
		return err
	}
	var records []metadata.Record
	diff(was, is, func(c metadata.Config, unset bool) {
		if !unset && err == nil {
			err = cmp.Or(metadata.ValidateDynamic(node, c), d.image.CheckBrokerConfigLevel(c.Name),
				checkPlacementConfig(d.image, node, c.Name), checkAlertConfig(d.image, node, c.Name))
		}
		records = append(records, &metadata.ConfigureBroker{Node: node, Name: c.Name, Value: c.Value, Unset: unset})
	})
	if err != nil {
		return err
	}
	if _, ok := d.image.Broker(node); !ok && node != metadata.EveryBroker {
		return fmt.Errorf("%w: %d", metadata.ErrBrokerNotRegistered, node)
	}
	if err := checkConnectionLimits(d, node, records); err != nil {
		return err
	}
	return d.configure(records, func(next metadata.Image) []metadata.Record {
		var more []metadata.Record
		for t := range next.Topics() {
			if next.MinISR(t) < d.image.MinISR(t) {
				more = append(more, unelectable(next, t.ID)...)
			}
		}
		return more
	})
}

// checkAlertConfig keeps the rules and silences equal on all nodes, since any may notify.
func checkAlertConfig(m metadata.Image, node metadata.NodeID, name string) error {
	switch {
	case !strings.HasPrefix(name, "pawl.alert."):
	case m.FeatureLevel() < metadata.LevelOperations:
		return fmt.Errorf("%w: %s needs %s %d; see pawl cluster upgrade", metadata.ErrInvalidConfig, name, metadata.FeatureName, metadata.LevelOperations)
	case node != metadata.EveryBroker:
		return fmt.Errorf("%w: %s is cluster-wide and cannot be set per broker", metadata.ErrInvalidConfig, name)
	}
	return nil
}

// configure adds records that change a configuration, and what follows from it
// at once.
func (d *draft) configure(records []metadata.Record, follows func(next metadata.Image) []metadata.Record) error {
	if len(records) == 0 {
		return nil
	}
	next, _, err := metadata.Apply(d.image, d.image.Offset(), records)
	if err != nil {
		return err
	}
	return d.add(append(records, follows(next)...)...)
}

// unelectable returns records that end the ELR of those partitions of a topic
// that have, in m, enough replicas in sync.
func unelectable(m metadata.Image, topic metadata.TopicID) []metadata.Record {
	var records []metadata.Record
	for p := range m.Partitions(topic) {
		if len(p.ELR) > 0 && len(p.ISR) >= m.EffectiveMinISR(p) {
			q := *p
			q.ELR, q.Restarted, q.LastKnownELR = nil, nil, nil
			q.Epoch++
			records = append(records, &q)
		}
	}
	return records
}
