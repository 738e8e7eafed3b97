package controller

import (
	"cmp"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// withRemoteTopic changes the records that create a topic, an AddTopic and its Partitions, so that the topic has the
// id and the objects of a lost cluster's. tags are those of the topic in the request; see wire.TagRemoteTopic.
func (d *draft) withRemoteTopic(records []metadata.Record, t *metadata.Topic, tags *kmsg.Tags) ([]metadata.Record, error) {
	encoded, ok := wire.GetTagBytes(tags, wire.TagRemoteTopic)
	if !ok {
		return records, nil
	}
	store, _ := wire.GetTag(tags, wire.TagStoreID)
	catalog, err := storeclaim.DecodeCatalog(encoded)
	if err != nil || len(catalog.Topics) != 1 || len(catalog.Topics[0].Partitions) != len(records)-1 || !t.Tiered() || store <= 0 {
		return nil, fmt.Errorf("%w: the uploaded records do not match the topic", metadata.ErrInvalidRequest)
	}
	remote := &catalog.Topics[0]
	t.ID = remote.ID
	if _, taken := d.image.TopicByID(t.ID); taken || d.image.Deleted(t.ID) || t.ID == (metadata.TopicID{}) {
		return nil, fmt.Errorf("%w: this cluster has, or has deleted, the topic with id %s", metadata.ErrInvalidRequest, t.ID)
	}
	records[0].(*metadata.AddTopic).ID = t.ID
	records = append(records, d.restoreHold(t)...)
	for i, partition := range remote.Partitions {
		log, err := remote.RemoteLog(i)
		mayOverflow := max(int32(partition.LeaderEpoch), partition.Generation) > math.MaxInt32-1<<20 || log.End() > 1<<62
		if err != nil || partition.LeaderEpoch < 0 || mayOverflow {
			return nil, fmt.Errorf("%w: the objects or the leader epoch of partition %d are invalid", metadata.ErrInvalidRequest, i)
		}
		p := records[1+i].(*metadata.Partition)
		p.Topic, p.LeaderEpoch = t.ID, partition.LeaderEpoch
		log.Store = cmp.Or(d.image.RemoteStore(), objstore.StoreID(store))
		records = append(records, log)
	}
	return records, nil
}
