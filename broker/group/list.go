package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
)

// Group types, as ListGroups reports them.
const (
	typeClassic  = "classic"
	typeConsumer = "consumer"
)

func init() {
	register(nil, coordination.Routing[*kmsg.ListGroupsRequest, *kmsg.ListGroupsResponse]{All: listGroups})
}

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
		l := kmsg.NewListGroupsResponseGroup()
		l.Group, l.GroupType, l.GroupState = id, typeClassic, classicEmpty.String()
		if k := s.consumer[id]; k != nil {
			l.GroupType, l.GroupState, l.ProtocolType = typeConsumer, k.state(), consumerProtocolType
		} else if g := s.classic[id]; g != nil {
			l.GroupState, l.ProtocolType = g.state.String(), g.protocolType
		}
		if matchesFilter(states, l.GroupState) && matchesFilter(types, l.GroupType) {
			resp.Groups = append(resp.Groups, l)
		}
	}
}

// ids returns the sorted ids of all groups, including simple groups, which have only offsets.
func (s *Shard) ids() []string {
	ids := make([]string, 0, len(s.classic)+len(s.consumer))
	for id := range s.classic { //pawl:unordered sorted below
		ids = append(ids, id)
	}
	for id := range s.consumer { //pawl:unordered sorted below
		ids = append(ids, id)
	}
	for id := range s.offsets { //pawl:unordered sorted below
		if s.simple(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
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
	h := fnv(14695981039346656037)
	for _, id := range slices.Sorted(maps.Keys(s.classic)) {
		if g := s.classic[id]; g.hasRecord {
			h = h.str(id).num(int64(g.recordHash))
		}
	}
	return uint64(h.num(int64(s.sumConsumer())).num(int64(s.sumOffsets())))
}
