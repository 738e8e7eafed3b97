package access

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/tenant"
)

// This file says which ACLs each request of a tenant needs, and where its response has the outcome. A tenant is a
// simulated client that is subject to ACLs. It puts a unique label in everything that it writes, so the checker can
// tell from the logs and the metadata which requests took effect.

// requestItem is a part of a request that is authorized on its own.
type requestItem struct {
	// name is the key of its error code in the result of codesOf: the topic, or "" for the single item of
	// DeleteTopics and CreateACLs.
	name string
	// label identifies the item's effect. It is empty if the item changes nothing.
	label string
	// allowed evaluates the item against a client's ACLs.
	allowed func(policy) bool
}

// topicNames resolves the ids of topics, including deleted ones.
type topicNames map[metadata.TopicID]string

func (n topicNames) resolve(name string, id metadata.TopicID) string {
	if name != "" {
		return name
	}
	return n[id]
}

// itemsOf lists the items of the requests that tenants send. Fetch and Metadata have none, because they
// are checked separately. It relies on the shape of those requests: one partition per topic, one label
// per write, and a single topic deletion or ACL creation.
func itemsOf(r *broker.Request, names topicNames) (items []requestItem) {
	add := func(name, label string, allowed func(policy) bool) {
		items = append(items, requestItem{name, label, allowed})
	}
	switch req := r.Body.(type) {
	case *kmsg.ProduceRequest:
		for i, t := range req.Topics {
			name := strings.Clone(names.resolve(t.Topic, t.TopicID)) // the request's bytes are reused
			add(name, tenant.FindLabels(r.Produce[i].Batch)[0], func(p policy) bool { return p.allowsTopic(kmsg.ACLOperationWrite, name) })
		}
	case *kmsg.ListOffsetsRequest:
		for _, t := range req.Topics {
			add(t.Topic, "", func(p policy) bool { return p.allowsTopic(opDescribe, t.Topic) })
		}
	case *kmsg.OffsetCommitRequest:
		for _, t := range req.Topics {
			name := names.resolve(t.Topic, t.TopicID)
			add(name, *t.Partitions[0].Metadata, func(p policy) bool {
				return p.allows(opRead, kmsg.ACLResourceTypeGroup, req.Group) && p.allowsTopic(opRead, name)
			})
		}
	case *kmsg.CreateTopicsRequest:
		for _, t := range req.Topics {
			const create = kmsg.ACLOperationCreate
			add(t.Topic, tenant.FindLabels([]byte(t.Topic))[0], func(p policy) bool { return p.allowsCluster(create) || p.allowsTopic(create, t.Topic) })
		}
	case *kmsg.DeleteTopicsRequest:
		const remove = kmsg.ACLOperationDelete
		// Newer versions name the topic by id.
		var name string
		if len(req.Topics) > 0 {
			name = names[req.Topics[0].TopicID]
		} else {
			name = req.TopicNames[0]
		}
		add("", deletionLabel(name), func(p policy) bool {
			return p.allowsCluster(remove) || p.allowsTopic(remove, name) && p.allowsTopic(opDescribe, name)
		})
	case *kmsg.CreateACLsRequest:
		add("", req.Creations[0].ResourceName, func(p policy) bool { return p.allowsCluster(kmsg.ACLOperationAlter) })
	}
	return items
}

// deletionLabel returns the label of a topic's deletion, which writes nothing that could carry one.
func deletionLabel(topic string) string { return "the deletion of " + topic }

// codesOf returns the error code of each item in a response, and whether the controller
// takes part in the decision.
func codesOf(body kmsg.Response, names topicNames) (codes map[string]int16, forwarded bool) {
	codes = map[string]int16{}
	switch resp := body.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range resp.Topics {
			codes[names.resolve(t.Topic, t.TopicID)] = t.Partitions[0].ErrorCode
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			codes[t.Topic] = t.Partitions[0].ErrorCode
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			codes[names.resolve(t.Topic, t.TopicID)] = t.Partitions[0].ErrorCode
		}
	case *kmsg.CreateTopicsResponse:
		for _, t := range resp.Topics {
			codes[t.Topic] = t.ErrorCode
			forwarded = true
		}
	case *kmsg.DeleteTopicsResponse:
		codes[""] = resp.Topics[0].ErrorCode
		forwarded = true
	case *kmsg.CreateACLsResponse:
		codes[""] = resp.Results[0].ErrorCode
		forwarded = true
	}
	return codes, forwarded
}
