package access

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/tenant"
)

// item is a part of a request that is authorized on its own. name is the key of its error code in the
// result of codesOf: the topic, or "" for the single item of DeleteTopics and CreateACLs. allowed
// evaluates the item against a client's ACLs.
type item struct {
	name    string
	effect  string // label that the tenant embeds in what the item changes, or empty
	allowed func(policy) bool
}

// topicNames resolves the ids of topics, including deleted ones.
type topicNames map[metadata.TopicID]string

func (n topicNames) of(name string, id metadata.TopicID) string {
	if name != "" {
		return name
	}
	return n[id]
}

// itemsOf lists the items of the requests that tenants send. Fetch and Metadata have none, because they
// are checked separately. It relies on the shape of those requests: one partition per topic, one label
// per write, and a single topic deletion or ACL creation.
func itemsOf(r *broker.Request, names topicNames) (items []item) {
	add := func(name, effect string, allowed func(policy) bool) {
		items = append(items, item{name, effect, allowed})
	}
	switch req := r.Body.(type) {
	case *kmsg.ProduceRequest:
		for i, t := range req.Topics {
			name := strings.Clone(names.of(t.Topic, t.TopicID)) // the request's bytes are reused
			add(name, tenant.Effects(r.Produce[i].Batch)[0], func(p policy) bool { return p.topic(kmsg.ACLOperationWrite, name) })
		}
	case *kmsg.ListOffsetsRequest:
		for _, t := range req.Topics {
			add(t.Topic, "", func(p policy) bool { return p.topic(describe, t.Topic) })
		}
	case *kmsg.OffsetCommitRequest:
		for _, t := range req.Topics {
			name := names.of(t.Topic, t.TopicID)
			add(name, *t.Partitions[0].Metadata, func(p policy) bool {
				return p.allows(read, kmsg.ACLResourceTypeGroup, req.Group) && p.topic(read, name)
			})
		}
	case *kmsg.CreateTopicsRequest:
		for _, t := range req.Topics {
			const create = kmsg.ACLOperationCreate
			add(t.Topic, tenant.Effects([]byte(t.Topic))[0], func(p policy) bool { return p.cluster(create) || p.topic(create, t.Topic) })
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
		add("", deletionOf(name), func(p policy) bool { return p.cluster(remove) || p.topic(remove, name) && p.topic(describe, name) })
	case *kmsg.CreateACLsRequest:
		add("", req.Creations[0].ResourceName, func(p policy) bool { return p.cluster(kmsg.ACLOperationAlter) })
	}
	return items
}

// deletionOf returns the effect label of a topic's deletion, which writes nothing that could carry one.
func deletionOf(topic string) string { return "the deletion of " + topic }

// codesOf returns the error code of each item in a response, and whether the controller
// takes part in the decision.
func codesOf(body kmsg.Response, names topicNames) (codes map[string]int16, forwarded bool) {
	codes = map[string]int16{}
	switch resp := body.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range resp.Topics {
			codes[names.of(t.Topic, t.TopicID)] = t.Partitions[0].ErrorCode
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			codes[t.Topic] = t.Partitions[0].ErrorCode
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			codes[names.of(t.Topic, t.TopicID)] = t.Partitions[0].ErrorCode
		}
	case *kmsg.CreateTopicsResponse:
		for _, t := range resp.Topics {
			codes[t.Topic], forwarded = t.ErrorCode, true
		}
	case *kmsg.DeleteTopicsResponse:
		codes[""], forwarded = resp.Topics[0].ErrorCode, true
	case *kmsg.CreateACLsResponse:
		codes[""], forwarded = resp.Results[0].ErrorCode, true
	}
	return codes, forwarded
}
