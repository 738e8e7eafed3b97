// Package shard passes requests, records and timers to the parts of a group coordinator's shard: one for each
// protocol, and the offsets. It imports none of them.
//
// A handler cannot block, and its records change the shard only when they are replayed, after it has returned. So
// work of several steps leaves an Operation in the Output, which runs once the records have been replayed (a follow-up),
// once they have committed, or when another broker has responded.
//
// The parts share these terms:
//   - A simple group is an id that has offsets but belongs to no protocol.
//   - A static member has a group.instance.id.
//   - The image is the cluster's metadata, and a delta lists the changes from one image to the next.
//   - An EventTime, usually named at, is the time of an event. at.Now is monotonic, for deadlines. at.Time() is
//     the wall time, for records and retention. While it is unverified, that is, not confirmed by the other
//     nodes' clocks, no data expires.
package shard
