// Package routing lets a node's own Kafka clients find partitions in its metadata image, without Metadata requests.
package routing

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// ByID returns the route to a partition. A topic in the trash is unknown.
func ByID(image metadata.Image, topic metadata.TopicID, index int32) kclient.Route {
	t, live := image.LiveTopicByID(topic)
	p, exists := image.Partition(topic, index)
	if !live || !exists {
		return kclient.Route{Leader: kclient.NoLeader, Err: kerr.UnknownTopicOrPartition}
	}
	return kclient.Route{TopicPartition: kclient.TopicPartition{Topic: t.Name, Partition: index}, TopicID: topic, Leader: int32(p.Leader)}
}

// Router implements kclient.Router.
type Router struct{ Image metadata.Image }

func (r Router) Route(tp kclient.TopicPartition) kclient.Route {
	var id metadata.TopicID
	if t, ok := r.Image.Topic(tp.Topic); ok {
		id = t.ID
	}
	route := ByID(r.Image, id, tp.Partition)
	route.TopicPartition = tp
	return route
}

func (r Router) TopicName(id [16]byte) string {
	if t, ok := r.Image.LiveTopicByID(id); ok {
		return t.Name
	}
	return ""
}
