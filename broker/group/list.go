package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
)

func init() {
	register(nil, coordination.Routing[*kmsg.ListGroupsRequest, *kmsg.ListGroupsResponse]{All: listGroups})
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
// states and types; an empty filter matches all.
//
// Source: KIP-518 (states), KIP-848 (types).
func (s *Shard) List(states, types []string, resp *kmsg.ListGroupsResponse) {
	states, types = lowerCase(states), lowerCase(types)
	for i := range states { // Kafka does not trim types
		states[i] = strings.TrimSpace(states[i])
	}
	for _, id := range s.ids() {
		g := s.lookupOrSimple(id).summary()
		l := kmsg.NewListGroupsResponseGroup()
		l.Group, l.GroupType, l.GroupState, l.ProtocolType = id, g.typeName, g.state, g.protocolType
		if matchesFilter(states, l.GroupState) && matchesFilter(types, l.GroupType) {
			resp.Groups = append(resp.Groups, l)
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

func matchesFilter(words []string, word string) bool {
	return len(words) == 0 || slices.Contains(words, strings.ToLower(word))
}

// Sum returns a hash of the durable state. Shards that have replayed the same records have the
// same sum.
func (s *Shard) Sum() uint64 {
	// Start from the FNV-1a offset basis.
	h := fnv(14695981039346656037)
	for _, t := range s.types {
		h = t.sum(h)
	}
	return uint64(h.num(int64(s.sumOffsets())))
}
