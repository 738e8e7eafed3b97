// Package group is the state machine of the group coordinator. A Shard holds the classic, consumer, streams and share
// groups and the committed offsets of one partition of __consumer_offsets. It does no I/O: it fills an Output with
// records and responses, and the coordinator runtime defers the responses until the records commit.
//
// Only replay changes durable state, so a live shard equals a replay of its log, which the simulator checks.
// Transient state, such as pending joins and session deadlines, is lost when the coordinator moves, and the members
// rejoin.
//
// DESIGN.md describes the protocols, which are internal packages that this one assembles.
package group
