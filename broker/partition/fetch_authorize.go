package partition

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/wire"
)

// mayRead reports whether the current ACLs let a fetcher read an entry. p is the entry's
// partition, or nil if this broker has no replica.
func (pr *reader) mayRead(p *local.Partition, e *session.Entry, params *fetchParams) bool {
	if pr.table.AuthorizeFetch == nil || !params.isConsumer() {
		return true
	}
	name := e.Topic().Name
	if p != nil {
		name = p.Topic.ClientName()
	} else if params.version >= topicIDVersion {
		name = pr.TopicName(e.Topic().ID)
		if name == "" {
			return true // it fails with UNKNOWN_TOPIC_ID
		}
	}
	return pr.table.AuthorizeFetch(params.client, name, params.asReplica)
}

// Reauthorize re-examines the consumers' delayed fetches and session entries after the ACLs have changed.
func (t *Table) Reauthorize(at EventTime, out *Output) {
	h := &t.fetches
	h.sessions.MarkConsumersReady()
	for _, conn := range slices.Sorted(maps.Keys(h.byConn)) {
		for _, f := range slices.Clone(h.byConn[conn]) {
			if f.isConsumer() {
				h.tryComplete(f, at, out)
			}
		}
	}
}

// failRevoked fails the partitions whose permission was revoked while a fetch waited for the disk.
func (h *fetchHandler) failRevoked(f *pendingFetch) {
	for i := range f.partitions {
		if part := &f.partitions[i]; part.partition != nil && !h.table.reader.mayRead(part.partition, part.entry, &f.fetchParams) {
			part.fail(wire.ErrTopicAuthorization, f.version)
		}
	}
}

// replicaID returns the replica id of a Fetch, which version 15 moved into ReplicaState.
func replicaID(req *kmsg.FetchRequest) int32 {
	if req.Version >= 15 {
		return req.ReplicaState.ID
	}
	return req.ReplicaID
}
