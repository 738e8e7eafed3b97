package link

import (
	"cmp"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
)

const (
	firstBatchedOffsetFetch = 8
	firstOffsetFetchByID    = 10
)

// groupReader reads a cluster's groups, with their offsets in some topics.
type groupReader struct {
	client  *kclient.Client
	selects func(group string) bool
	// topics and names both list those topics, since a response has either ids or names.
	topics map[[16]byte]string
	names  map[string]bool

	stable  bool // an offset in an open transaction is an error
	singly  bool // the brokers accept only one group in a request
	byShard bool // the coordinators are the leaders of the shards, in order
}

// read returns the groups of the coordinators that respond. A failure to read a group's offsets is in Group.Offsets.
func (r groupReader) read(coordinators []int32) ([]*kclient.Group, error) {
	listed := make([][]*kclient.Group, len(coordinators))
	err := kclient.ForEach(r.client.Runtime, len(coordinators), kclient.MaxInFlight, func(i int) error {
		shard, perRequest := int32(clustermeta.AllShards), entriesPerRequest
		if r.byShard {
			shard = int32(i)
		}
		if r.singly {
			perRequest = 1
		}
		groups, err := clustermeta.ListGroups(r.client, coordinators[i], shard)
		groups = slices.DeleteFunc(groups, func(g *kclient.Group) bool { return !r.selects(g.ID) })
		for _, sameAPI := range kclient.GroupBy(groups, func(g *kclient.Group) bool { return g.Type == kclient.Share }) {
			for batch := range slices.Chunk(sameAPI, perRequest) {
				if err := r.loadOffsets(batch); kclient.Retriable(err) {
					return err
				}
				listed[i] = append(listed[i], batch...)
			}
		}
		return err
	})
	return slices.Concat(listed...), err
}

func (r groupReader) loadOffsets(batch []*kclient.Group) error {
	results, err := r.fetch(batch)
	for _, g := range batch {
		i := slices.IndexFunc(results, func(result kclient.GroupOffsets) bool { return result.Group == g.ID })
		if i < 0 {
			g.Offsets.Err = cmp.Or(err, kclient.ErrIncomplete)
			continue
		}
		if !errors.Is(results[i].Err, kerr.GroupIDNotFound) { // deleted since it was listed
			g.Offsets.Err = results[i].Err
		}
		for _, o := range results[i].Offsets {
			if o.TopicID != [16]byte{} {
				o.Topic = r.topics[o.TopicID]
			}
			if r.names[o.Topic] && (o.Offset >= 0 || o.Err != nil) {
				g.Offsets.Offsets = append(g.Offsets.Offsets, o)
			}
		}
	}
	return err
}

func (r groupReader) fetch(batch []*kclient.Group) ([]kclient.GroupOffsets, error) {
	var ids []string
	req := &kmsg.OffsetFetchRequest{Group: batch[0].ID, RequireStable: r.stable}
	for _, g := range batch {
		ids = append(ids, g.ID)
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: g.ID, MemberEpoch: -1})
	}
	if batch[0].Type == kclient.Share {
		return r.client.ShareOffsets(batch[0].Coordinator, ids...)
	}
	return r.client.OffsetFetch(batch[0].Coordinator, req)
}
