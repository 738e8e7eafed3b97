package audit

// This file derives the audited changes from each administrative request and its response.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/broker/wire/straylogs"
)

// Change is what an administrative request did, or tried to do, to one resource.
type Change struct {
	ResourceType, Resource string
	// Detail never contains a password, a key, or a value that was rejected.
	Detail string
	// Code is the error code of the response.
	Code int16
}

// The resource types, as Kafka's ACLs name them.
const (
	topicResource   = "TOPIC"
	groupResource   = "GROUP"
	clusterResource = "CLUSTER"
	userResource    = "USER"
	brokerResource  = "BROKER"
	linkResource    = "LINK"
)

// addChangeFunc receives the changes of one request.
type addChangeFunc func(resourceType, resource string, code int16, detail string)

var describers api.Registry[func(kmsg.Request, kmsg.Response, addChangeFunc)]

// IsAdministrative reports whether the requests of an API are audited.
func IsAdministrative(req kmsg.Request) bool {
	_, ok := describers.Lookup(req)
	return ok
}

// Changes calls yield for each change that an administrative request made or attempted, according to its
// response. A request that only validates has no changes.
func Changes(req kmsg.Request, resp kmsg.Response, yield func(Change)) {
	if describe, ok := describers.Lookup(req); ok && resp.Key() == req.Key() {
		describe(req, resp, func(resourceType, resource string, code int16, detail string) {
			yield(Change{resourceType, resource, detail, code})
		})
	}
}

// registerDescriber registers the function that reports the changes of one API.
func registerDescriber[Req kmsg.Request, Resp kmsg.Response](f func(Req, Resp, addChangeFunc)) {
	//pawl:allow global only init functions register describers
	describers.Register(api.KeyOf[Req](), func(req kmsg.Request, resp kmsg.Response, add addChangeFunc) { f(req.(Req), resp.(Resp), add) })
}

func init() {
	registerDescriber(createTopics)
	registerDescriber(deleteTopics)
	registerDescriber(createPartitions)
	registerDescriber(deleteRecords)
	registerDescriber(alterConfigs)
	registerDescriber(incrementalAlterConfigs)
	registerDescriber(createACLs)
	registerDescriber(deleteACLs)
	registerDescriber(alterQuotas)
	registerDescriber(alterCredentials)
	registerDescriber(exportCredentials)
	registerDescriber(electLeaders)
	registerDescriber(alterReassignments)
	registerDescriber(startPromotion)
	registerDescriber(deleteOffsets)
	registerDescriber(writeMarkers)
	registerDescriber(updateFeatures)
	registerDescriber(func(_ *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse, add addChangeFunc) {
		for _, g := range resp.Groups {
			add(groupResource, g.Group, g.ErrorCode, "")
		}
	})
	registerDescriber(func(req *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse, add addChangeFunc) {
		detail := "partition="
		if straylogs.IsRequest(req) {
			detail = "purge of the stray log of partition="
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(topicResource, t.Topic, p.ErrorCode, fmt.Sprint(detail, p.Partition))
			}
		}
	})
	registerDescriber(func(req *kmsg.UnregisterBrokerRequest, resp *kmsg.UnregisterBrokerResponse, add addChangeFunc) {
		add(brokerResource, fmt.Sprint(req.BrokerID), resp.ErrorCode, "")
	})
	registerDescriber(func(req *kmsg.UnregisterControllerRequest, resp *kmsg.UnregisterControllerResponse, add addChangeFunc) {
		add(brokerResource, fmt.Sprint(req.ControllerID), resp.ErrorCode, "")
	})
	registerDescriber(func(req *kmsg.AddRaftVoterRequest, resp *kmsg.AddRaftVoterResponse, add addChangeFunc) {
		add(brokerResource, fmt.Sprint(req.VoterID), resp.ErrorCode, "")
	})
	registerDescriber(func(req *kmsg.RemoveRaftVoterRequest, resp *kmsg.RemoveRaftVoterResponse, add addChangeFunc) {
		add(brokerResource, fmt.Sprint(req.VoterID), resp.ErrorCode, "")
	})
}

// topicPartition identifies an entry in the requests that have one for each partition.
type topicPartition struct {
	topic string
	index int32
}

// errorCodes has the error codes of a response by entry. If a request repeats an entry, a success
// wins, so that no change is logged as failed.
type errorCodes[K comparable] map[K]int16

func (r errorCodes[K]) add(entry K, code int16) {
	if earlier, repeated := r[entry]; !repeated || earlier != wire.CodeNone {
		r[entry] = code
	}
}

func stringOrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func createTopics(req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse, add addChangeFunc) {
	if req.ValidateOnly {
		return
	}
	requested := map[string]*kmsg.CreateTopicsRequestTopic{}
	for i := range req.Topics {
		requested[req.Topics[i].Topic] = &req.Topics[i]
	}
	for _, result := range resp.Topics {
		var detail []string
		if t := requested[result.Topic]; t != nil {
			// The request has -1 for a default, and the response has -1 if it does not report the value.
			// max picks the one that is known.
			partitions := max(t.NumPartitions, result.NumPartitions)
			replicas := max(t.ReplicationFactor, result.ReplicationFactor)
			detail = append(detail, fmt.Sprintf("partitions=%d replicas=%d", partitions, replicas))
			for _, c := range t.Configs {
				detail = append(detail, formatSetting(c.Name, "=", c.Value, result.ErrorCode))
			}
		}
		add(topicResource, result.Topic, result.ErrorCode, strings.Join(detail, " "))
	}
}

func deleteTopics(_ *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse, add addChangeFunc) {
	for _, t := range resp.Topics {
		add(topicResource, cmp.Or(stringOrEmpty(t.Topic), metadata.TopicID(t.TopicID).String()), t.ErrorCode, "")
	}
}

func createPartitions(req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse, add addChangeFunc) {
	if req.ValidateOnly {
		return
	}
	counts := map[string]int32{}
	for _, t := range req.Topics {
		counts[t.Topic] = t.Count
	}
	for _, t := range resp.Topics {
		add(topicResource, t.Topic, t.ErrorCode, fmt.Sprint("partitions=", counts[t.Topic]))
	}
}

func deleteRecords(_ *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse, add addChangeFunc) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(topicResource, t.Topic, p.ErrorCode, fmt.Sprintf("partition=%d low_watermark=%d", p.Partition, p.LowWatermark))
		}
	}
}

func electLeaders(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse, add addChangeFunc) {
	kind := "preferred"
	if req.ElectionType != 0 {
		kind = "unclean"
	}
	// A tagged field of pawl's own names the replica to elect.
	if node, ok := wire.GetTag(&req.UnknownTags, wire.TagReplica); ok {
		kind += fmt.Sprint(" replica=", node)
	}
	if resp.ErrorCode != wire.CodeNone && len(resp.Topics) == 0 {
		add(clusterResource, "", resp.ErrorCode, "election="+kind)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(topicResource, t.Topic, cmp.Or(resp.ErrorCode, p.ErrorCode), fmt.Sprintf("partition=%d election=%s", p.Partition, kind))
		}
	}
}

// alterReassignments describes AlterPartitionReassignments. A tagged field of pawl's own can turn that request into a
// balance request, which changes a topic's replication factor or acts on the whole cluster. A dry run and a
// status query change nothing, and are not logged.
func alterReassignments(req *kmsg.AlterPartitionAssignmentsRequest, resp *kmsg.AlterPartitionAssignmentsResponse, add addChangeFunc) {
	if c, _ := linkwire.ChangeOf(req); c != nil && c.Action != linkwire.Advance && c.Action != linkwire.Checkpoint {
		add(linkResource, cmp.Or(c.Name, fmt.Sprint(c.Fence.Link)), resp.ErrorCode, fmt.Sprintf("action=%s topics=%d whole=%t", c.Action, len(c.Topics), c.Whole))
	}
	if trash, _ := wire.TrashRequestOf(req); trash != nil && trash.Action != wire.TrashList {
		add(topicResource, trash.Topic, resp.ErrorCode, fmt.Sprintf("action=%s as=%s", trash.Action, trash.As))
	}
	if balance, _ := wire.BalanceRequestOf(req); balance != nil {
		switch {
		case balance.DryRun || balance.Action == wire.BalanceStatus:
		case balance.Action == wire.BalanceReplicas:
			add(topicResource, balance.Topic, resp.ErrorCode, fmt.Sprint("replicas=", balance.Factor))
		case balance.Action == wire.BalanceAuto && balance.Topic != "":
			add(topicResource, balance.Topic, resp.ErrorCode, "replicas=auto")
		default:
			add(clusterResource, "", resp.ErrorCode, fmt.Sprintf("action=%s nodes=%v", balance.Action, balance.Nodes))
		}
		return
	}
	codes := errorCodes[topicPartition]{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes.add(topicPartition{t.Topic, p.Partition}, p.ErrorCode)
		}
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			code := cmp.Or(resp.ErrorCode, codes[topicPartition{t.Topic, p.Partition}])
			add(topicResource, t.Topic, code, fmt.Sprintf("partition=%d replicas=%v", p.Partition, p.Replicas))
		}
	}
}

// startPromotion names the user who asks for the promotion of a link, which the engine then makes as the node.
func startPromotion(req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse, add addChangeFunc) {
	if call, _ := linkwire.CallOf(&req.UnknownTags); call != nil && call.Op == linkwire.OpPromote && call.Step == linkwire.Start {
		var args struct {
			Link   string
			Topics []string
			DryRun bool
		}
		if err := json.Unmarshal(call.Body, &args); err != nil || !args.DryRun {
			add(linkResource, args.Link, resp.ErrorCode, "action=attempt-promotion topics="+cmp.Or(strings.Join(args.Topics, ","), "*"))
		}
	}
}

func deleteOffsets(req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse, add addChangeFunc) {
	if resp.ErrorCode != wire.CodeNone {
		add(groupResource, req.Group, resp.ErrorCode, "")
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(groupResource, req.Group, p.ErrorCode, fmt.Sprintf("topic=%s partition=%d", t.Topic, p.Partition))
		}
	}
}

// writeMarkers describes a client's request, which aborts a hanging transaction.
func writeMarkers(_ *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse, add addChangeFunc) {
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				add(topicResource, t.Topic, p.ErrorCode, fmt.Sprintf("partition=%d producer_id=%d", p.Partition, m.ProducerID))
			}
		}
	}
}

func updateFeatures(req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse, add addChangeFunc) {
	if req.ValidateOnly {
		return
	}
	codes := errorCodes[string]{}
	for _, r := range resp.Results {
		codes.add(r.Feature, r.ErrorCode)
	}
	for _, u := range req.FeatureUpdates {
		add(clusterResource, "", cmp.Or(resp.ErrorCode, codes[u.Feature]), fmt.Sprintf("%s=%d", u.Feature, u.MaxVersionLevel))
	}
}
