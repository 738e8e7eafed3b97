// Package session expires the members of consumer, streams and share groups.
//
// Each member has a few deadlines and one shard.Alarm for the earliest. When one passes, the group removes its
// overdue members together: no record is replayed before Wake returns, so separate removals would each see the old
// group.
package session
