package shard

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/wire"
)

type listResponse = kmsg.ListGroupsResponse

func init() {
	Register((*Shard).listShard, coordination.Routing[*kmsg.ListGroupsRequest, *kmsg.ListGroupsResponse]{
		All:   listGroups,
		Merge: func(whole, part *listResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
		Index: func(r *kmsg.ListGroupsRequest) (int32, bool) { return backupwire.ShardOf(&r.UnknownTags) },
	})
}

// listShard handles a ListGroups request that names this shard in a tagged field, as those of pawl backup do.
func (s *Shard) listShard(c wire.Caller, _ *wire.Request, req *kmsg.ListGroupsRequest, _ EventTime, out *Output) {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	s.List(req.StatesFilter, req.TypesFilter, resp)
	out.Reply(c, resp)
}

// listGroups handles ListGroups, for all shards of this node.
func listGroups(req *kmsg.ListGroupsRequest, _ EventTime) (*listResponse, coordination.Lister[*listResponse]) {
	filter := newListFilter(req.StatesFilter, req.TypesFilter)
	return req.ResponseKind().(*listResponse), func(s coordination.Shard, sweep *component.Sweep, budget *component.Budget, part *listResponse) bool {
		return Of(s).listSlice(filter, sweep, budget, part)
	}
}

// List appends the groups that match both filters to resp (KIP-518, KIP-848).
func (s *Shard) List(states, types []string, resp *listResponse) {
	s.listSlice(newListFilter(states, types), new(component.Sweep), nil, resp)
}

func (s *Shard) listSlice(filter listFilter, sweep *component.Sweep, budget *component.Budget, resp *listResponse) (ended bool) {
	return sweep.Advance(&s.IDs, budget, func(id string) bool {
		summary := s.LookupOrSimple(id).Summary()
		entry := kmsg.NewListGroupsResponseGroup()
		entry.Group = id
		entry.GroupType = summary.TypeName
		entry.GroupState = summary.State
		entry.ProtocolType = summary.ProtocolType
		if matchesFilter(filter.states, entry.GroupState) && matchesFilter(filter.types, entry.GroupType) {
			resp.Groups = append(resp.Groups, entry)
		}
		return true
	})
}

// listFilter has the states and types that a request asks for, in lower case.
type listFilter struct{ states, types []string }

func newListFilter(states, types []string) listFilter {
	states = lowerCase(states)
	for i := range states { // Kafka does not trim types
		states[i] = strings.TrimSpace(states[i])
	}
	return listFilter{format.SortedUnique(states), format.SortedUnique(lowerCase(types))}
}

func lowerCase(words []string) []string {
	lower := make([]string, len(words))
	for i, w := range words {
		lower[i] = strings.ToLower(w)
	}
	return lower
}

func matchesFilter(filter []string, value string) bool {
	if len(filter) == 0 {
		return true
	}
	_, ok := slices.BinarySearch(filter, strings.ToLower(value))
	return ok
}
