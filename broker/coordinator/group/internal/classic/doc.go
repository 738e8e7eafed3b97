// Package classic implements the classic rebalance protocol. One member, the leader, assigns partitions or other
// resources. The coordinator only establishes the membership of each generation and distributes the leader's
// assignments.
//
// A rebalance has two phases, in each of which the coordinator defers its responses. In the join phase
// (statePreparing) it collects a JoinGroup from every member. In the sync phase (stateCompleting) the members'
// SyncGroup requests wait for the leader's, which brings the assignments.
//
// The group is stored as one record in __consumer_offsets, which holds the last generation that was Stable or Empty.
// A rebalance changes only the state in memory, which is then ahead of the record. A new coordinator knows nothing of
// that rebalance, so the members rejoin.
//
// A pending member has been given an id, but has not joined with it yet. A member has rejoined if its JoinGroup
// response is deferred. An initial rebalance is that of a group that was empty, and waits for more members.
//
// Sources: KIP-62 (rebalance timeout), KIP-134 (initial delay), KIP-345 (static members), KIP-394 (member id required
// to join), KIP-559 (protocol in SyncGroup), KIP-800 (reasons), KIP-814 (static leaders).
package classic
