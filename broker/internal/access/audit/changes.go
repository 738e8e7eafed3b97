package audit

// This file derives the audited changes from each administrative request and its response.

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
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
	topic   = "TOPIC"
	group   = "GROUP"
	cluster = "CLUSTER"
	user    = "USER"
	broker  = "BROKER"
)

// report receives the changes of one request.
type report func(resourceType, resource string, code int16, detail string)

var describers api.Registry[func(kmsg.Request, kmsg.Response, report)]

// Administrative reports whether the requests of an API are audited.
func Administrative(req kmsg.Request) bool {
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

// describe registers the function that reports the changes of one API.
func describe[Req kmsg.Request, Resp kmsg.Response](f func(Req, Resp, report)) {
	//pawl:allow global only init functions register describers
	describers.Register(api.KeyOf[Req](), func(req kmsg.Request, resp kmsg.Response, add report) { f(req.(Req), resp.(Resp), add) })
}

func init() {
	describe(createTopics)
	describe(deleteTopics)
	describe(createPartitions)
	describe(deleteRecords)
	describe(alterConfigs)
	describe(incrementalAlterConfigs)
	describe(createACLs)
	describe(deleteACLs)
	describe(alterQuotas)
	describe(alterCredentials)
	describe(electLeaders)
	describe(reassign)
	describe(deleteOffsets)
	describe(writeMarkers)
	describe(updateFeatures)
	describe(func(_ *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse, add report) {
		for _, g := range resp.Groups {
			add(group, g.Group, g.ErrorCode, "")
		}
	})
	describe(func(_ *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse, add report) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				add(topic, t.Topic, p.ErrorCode, fmt.Sprint("partition=", p.Partition))
			}
		}
	})
	describe(func(req *kmsg.UnregisterBrokerRequest, resp *kmsg.UnregisterBrokerResponse, add report) {
		add(broker, fmt.Sprint(req.BrokerID), resp.ErrorCode, "")
	})
	describe(func(req *kmsg.UnregisterControllerRequest, resp *kmsg.UnregisterControllerResponse, add report) {
		add(broker, fmt.Sprint(req.ControllerID), resp.ErrorCode, "")
	})
	describe(func(req *kmsg.AddRaftVoterRequest, resp *kmsg.AddRaftVoterResponse, add report) {
		add(broker, fmt.Sprint(req.VoterID), resp.ErrorCode, "")
	})
	describe(func(req *kmsg.RemoveRaftVoterRequest, resp *kmsg.RemoveRaftVoterResponse, add report) {
		add(broker, fmt.Sprint(req.VoterID), resp.ErrorCode, "")
	})
}

// partition identifies an entry in the requests that have one for each partition.
type partition struct {
	topic string
	index int32
}

// results has the error codes of a response by entry. If a request repeats an entry, a success
// wins, so that no change is logged as failed.
type results[K comparable] map[K]int16

func (r results[K]) add(entry K, code int16) {
	if earlier, repeated := r[entry]; !repeated || earlier != wire.CodeNone {
		r[entry] = code
	}
}

func textOf(s *string) string { return *cmp.Or(s, new("")) }

func createTopics(req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse, add report) {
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
			detail = append(detail, fmt.Sprintf("partitions=%d replicas=%d", max(t.NumPartitions, result.NumPartitions), max(t.ReplicationFactor, result.ReplicationFactor)))
			for _, c := range t.Configs {
				detail = append(detail, setting(c.Name, "=", c.Value, result.ErrorCode))
			}
		}
		add(topic, result.Topic, result.ErrorCode, strings.Join(detail, " "))
	}
}

func deleteTopics(_ *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse, add report) {
	for _, t := range resp.Topics {
		add(topic, cmp.Or(textOf(t.Topic), metadata.TopicID(t.TopicID).String()), t.ErrorCode, "")
	}
}

func createPartitions(req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse, add report) {
	if req.ValidateOnly {
		return
	}
	counts := map[string]int32{}
	for _, t := range req.Topics {
		counts[t.Topic] = t.Count
	}
	for _, t := range resp.Topics {
		add(topic, t.Topic, t.ErrorCode, fmt.Sprint("partitions=", counts[t.Topic]))
	}
}

func deleteRecords(_ *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse, add report) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(topic, t.Topic, p.ErrorCode, fmt.Sprintf("partition=%d low_watermark=%d", p.Partition, p.LowWatermark))
		}
	}
}

func electLeaders(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse, add report) {
	kind := "preferred"
	if req.ElectionType != 0 {
		kind = "unclean"
	}
	// A tagged field of pawl's own names the replica to elect.
	if node, ok := wire.GetTag(&req.UnknownTags, wire.TagReplica); ok {
		kind += fmt.Sprint(" replica=", node)
	}
	if resp.ErrorCode != wire.CodeNone && len(resp.Topics) == 0 {
		add(cluster, "", resp.ErrorCode, "election="+kind)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(topic, t.Topic, cmp.Or(resp.ErrorCode, p.ErrorCode), fmt.Sprintf("partition=%d election=%s", p.Partition, kind))
		}
	}
}

// reassign describes AlterPartitionReassignments. A tagged field of pawl's own can turn that request into a
// balance request, which changes a topic's replication factor or acts on the whole cluster. A dry run and a
// status query change nothing, and are not logged.
func reassign(req *kmsg.AlterPartitionAssignmentsRequest, resp *kmsg.AlterPartitionAssignmentsResponse, add report) {
	if b, _ := wire.BalanceRequestOf(req); b != nil {
		switch {
		case b.DryRun || b.Action == wire.BalanceStatus:
		case b.Action == wire.BalanceReplicas:
			add(topic, b.Topic, resp.ErrorCode, fmt.Sprint("replicas=", b.Factor))
		default:
			add(cluster, "", resp.ErrorCode, fmt.Sprintf("action=%s nodes=%v", b.Action, b.Nodes))
		}
		return
	}
	codes := results[partition]{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes.add(partition{t.Topic, p.Partition}, p.ErrorCode)
		}
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			add(topic, t.Topic, cmp.Or(resp.ErrorCode, codes[partition{t.Topic, p.Partition}]), fmt.Sprintf("partition=%d replicas=%v", p.Partition, p.Replicas))
		}
	}
}

func deleteOffsets(req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse, add report) {
	if resp.ErrorCode != wire.CodeNone {
		add(group, req.Group, resp.ErrorCode, "")
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(group, req.Group, p.ErrorCode, fmt.Sprintf("topic=%s partition=%d", t.Topic, p.Partition))
		}
	}
}

// writeMarkers describes a client's request, which aborts a hanging transaction.
func writeMarkers(_ *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse, add report) {
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				add(topic, t.Topic, p.ErrorCode, fmt.Sprintf("partition=%d producer_id=%d", p.Partition, m.ProducerID))
			}
		}
	}
}

func updateFeatures(req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse, add report) {
	if req.ValidateOnly {
		return
	}
	codes := results[string]{}
	for _, r := range resp.Results {
		codes.add(r.Feature, r.ErrorCode)
	}
	for _, u := range req.FeatureUpdates {
		add(cluster, "", cmp.Or(resp.ErrorCode, codes[u.Feature]), fmt.Sprintf("%s=%d", u.Feature, u.MaxVersionLevel))
	}
}
