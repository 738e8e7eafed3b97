package shard

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/backup/backupwire"
)

func init() {
	Register((*Shard).listShard, coordination.Routing[*kmsg.ListGroupsRequest, *kmsg.ListGroupsResponse]{
		All:   listGroups,
		Index: func(r *kmsg.ListGroupsRequest) (int32, bool) { return backupwire.ShardOf(&r.UnknownTags) },
	})
}

// listShard handles a ListGroups request that names this shard in a tagged field, as those of pawl backup do.
func (s *Shard) listShard(c wire.Caller, _ *wire.Request, req *kmsg.ListGroupsRequest, _ Moment, out *Out) {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	s.List(req.StatesFilter, req.TypesFilter, resp)
	out.Reply(c, resp)
}

// listGroups handles ListGroups, for all shards of this node.
func listGroups(shards []coordination.Shard, req *kmsg.ListGroupsRequest, _ coordination.Moment) *kmsg.ListGroupsResponse {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	for _, s := range shards {
		Of(s).List(req.StatesFilter, req.TypesFilter, resp)
	}
	return resp
}

// List appends the groups that match both filters to resp (KIP-518, KIP-848).
func (s *Shard) List(states, types []string, resp *kmsg.ListGroupsResponse) {
	states, types = lowerCase(states), lowerCase(types)
	for i := range states { // Kafka does not trim types
		states[i] = strings.TrimSpace(states[i])
	}
	for _, id := range s.GroupIDs() {
		summary := s.LookupOrSimple(id).Summary()
		entry := kmsg.NewListGroupsResponseGroup()
		entry.Group = id
		entry.GroupType = summary.TypeName
		entry.GroupState = summary.State
		entry.ProtocolType = summary.ProtocolType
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
