// Package consumer implements the consumer rebalance protocol, in which the coordinator assigns the partitions. Each
// change of members or topics increments the group epoch, and the coordinator computes a target assignment for that
// epoch. Every member converges on its target independently: it first revokes the partitions that it loses, and then
// receives those that their previous owners have released.
//
// A memberUpdate computes the records of a request, so one that fails is undone by discarding them. A regular
// expression is resolved once for the group, and again by the first request after topics or ACLs have changed.
//
// The first member of this protocol upgrades a classic group, and the departure of the last one downgrades it
// (convert.go). In between, the group also serves the classic APIs (classic.go).
//
// Sources: KIP-848, KIP-1251 (commits with older epochs).
package consumer
