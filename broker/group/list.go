package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/backup/backupwire"
)

func init() {
	register((*Shard).listShard, coordination.Routing[*kmsg.ListGroupsRequest, *kmsg.ListGroupsResponse]{
		All:   listGroups,
		Index: func(r *kmsg.ListGroupsRequest) (int32, bool) { return backupwire.ShardOf(&r.UnknownTags) },
	})
}

// listShard handles a ListGroups request that names this shard in a tagged field, as those of pawl backup do.
func (s *Shard) listShard(c wire.Caller, _ *wire.Request, req *kmsg.ListGroupsRequest, _ Moment, out *Out) {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	s.List(req.StatesFilter, req.TypesFilter, resp)
	out.reply(c, resp)
}

// listGroups handles ListGroups, for all shards of this node.
func listGroups(shards []coordination.Shard, req *kmsg.ListGroupsRequest, _ coordination.Moment) *kmsg.ListGroupsResponse {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	for _, s := range shards {
		ShardOf(s).List(req.StatesFilter, req.TypesFilter, resp)
	}
	return resp
}

// List appends the shard's groups to resp, sorted by id. It includes only groups of the given
// states and types; an empty filter matches all. An id that has only committed offsets (a simple group) is listed as
// an empty classic group.
//
// Source: KIP-518 (states), KIP-848 (types).
func (s *Shard) List(states, types []string, resp *kmsg.ListGroupsResponse) {
	states, types = lowerCase(states), lowerCase(types)
	for i := range states { // Kafka does not trim types
		states[i] = strings.TrimSpace(states[i])
	}
	for _, id := range s.groupIDs() {
		summary := s.lookupOrSimple(id).summary()
		entry := kmsg.NewListGroupsResponseGroup()
		entry.Group = id
		entry.GroupType = summary.typeName
		entry.GroupState = summary.state
		entry.ProtocolType = summary.protocolType
		if matchesFilter(states, entry.GroupState) && matchesFilter(types, entry.GroupType) {
			resp.Groups = append(resp.Groups, entry)
		}
	}
}

func lowerCase(words []string) []string {
	lower := make([]string, len(words))
	for i, w := range words {
		lower[i] = strings.ToLower(w)
	}
	return lower
}

func matchesFilter(filter []string, value string) bool {
	return len(filter) == 0 || slices.Contains(filter, strings.ToLower(value))
}

// Sum returns a hash of the durable state. Shards that have replayed the same records have the
// same sum.
func (s *Shard) Sum() uint64 {
	h := fnvOffsetBasis
	for _, t := range s.types {
		h = t.addToHash(h)
	}
	return uint64(h.addInt(int64(s.hashOffsets())))
}
