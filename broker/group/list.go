package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
)

// Types of groups, by Kafka's names.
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

// List adds the shard's groups to an answer, by id: those of the given states and types,
// or of all if none is given.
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
			l.GroupType, l.GroupState, l.ProtocolType = typeConsumer, k.state(), consumerType
		} else if g := s.classic[id]; g != nil {
			l.GroupState, l.ProtocolType = g.state.String(), g.protocolType
		}
		if among(states, l.GroupState) && among(types, l.GroupType) {
			resp.Groups = append(resp.Groups, l)
		}
	}
}

// ids are the groups there are, in order.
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

func among(words []string, word string) bool {
	return len(words) == 0 || slices.Contains(words, strings.ToLower(word))
}

// Sum is a hash of everything that Replay changes: it is the same for whoever has
// replayed the same records.
func (s *Shard) Sum() uint64 {
	h := fnv(14695981039346656037)
	for _, id := range slices.Sorted(maps.Keys(s.classic)) {
		if g := s.classic[id]; g.hasRecord {
			h = h.str(id).num(int64(g.recorded))
		}
	}
	return uint64(h.num(int64(s.sumConsumer())).num(int64(s.sumOffsets())))
}
