// Package partition manages the partition replicas of one broker, as Kafka's
// ReplicaManager does. It is a state machine: each call on a Table takes an event
// and adds the resulting disk jobs, responses and messages to an Out.
//
// A Table dispatches to components that each own the state of one job:
//
//	catalog             the open partitions, the cluster metadata and the lease
//	produceHandler      Produce requests and their acknowledgements
//	recompressor        produced batches that need the topic's compression.type
//	schemaValidator     produced batches that must match registered schemas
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
//	candidacies         reports of local logs, for an election among restarted replicas
//	throttles           replication rate limits
//	copyPacer           reassignments that yield to live traffic
//	maintenance         retention, flushing and producer expiry
//	logCleaner          compaction
//	reclaimer           freeing the deleted part of a segment
//	scrubber            background verification of the logs
//	repairer            repair of corrupt local logs
//	repairSource        reads and verifications for other replicas' repairs
//	mover               moves between data directories
//	tier.Manager        uploads, retention and reads of tiered partitions
//	remoteLookups       ListOffsets requests that may need the object store
//	leaderResets        new leaders that lack uploaded records
//	diskGuard           the disk reserve
//
// Packages replica and producer hold the rules for a single partition.
//
// The cost of an event is proportional to the partitions that it touches. Only
// periodic maintenance, a new registration and a full disk visit all of them.
//
// # Terms
//
//   - A job (package job) is an asynchronous task, usually disk I/O. The host, which runs the broker's event
//     loop, has it executed, and its result arrives in Table.Done. A job.Ticket matches a result with its job.
//   - A store is the storage engine of one data directory. Its periodic checkpoint saves each changed
//     partition's high watermark and producer state.
//   - A view (storage.View) is an immutable picture of a log's files, from which reads are served.
//   - The image is the committed cluster metadata. Its feature level, like Kafka's metadata.version, says which
//     features all nodes support.
//   - The lease is the period in which the controller will not give this broker's partitions another leader.
//     Without it, a leader must be confirmed by the other replicas before it serves a read.
//   - The ELR are the eligible leader replicas (KIP-966): outside the ISR, but with all committed records.
//   - An offline partition rejects all requests, usually because its log is corrupt.
//   - The disk reserve is free space that is kept for metadata, offset commits and cleanup. A disk is full once
//     only the reserve is left, and low on space below twice the reserve.
//   - A Moment is the time of an event: monotonic (Now), by the local wall clock (Wall), and by the wall time
//     that the cluster agrees on (Cluster, the cluster time, which is 0 while unknown).
//   - Partition.rare holds the state that few partitions need. It is nil until ensureRare is called.
package partition
