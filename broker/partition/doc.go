// Package partition manages the partition replicas of one broker, as Kafka's
// ReplicaManager does. It is a state machine: each call on a Table takes an event
// and adds the resulting disk jobs, responses and messages to an Out.
//
// A Table dispatches to components that each own the state of one job:
//
//	catalog             the open partitions, the cluster metadata and the lease
//	produceHandler      Produce requests and their acknowledgements
//	verifier            batches that wait for the transaction coordinator
//	fetchHandler        Fetch requests, their sessions and their delays
//	listOffsetsHandler  ListOffsets requests
//	confirmer           reads that arrive without a lease
//	localIO             appends and reads of the broker's coordinators
//	partitionReader     what a fetcher may read from one partition
//	partitionWriter     append jobs and their results
//	deletionManager     DeleteRecords and the log start offset
//	isrManager          the leader's side of replication
//	follower            the follower's side of replication
//	maintenance         retention, flushing and producer expiry
//	logCleaner          compaction
//	mover               moves between data directories
//	diskGuard           the disk reserve
//
// Packages replica and producer hold the rules for a single partition.
//
// The cost of an event is proportional to the partitions that it touches. Only
// periodic maintenance, a new registration and a full disk visit all of them.
package partition
