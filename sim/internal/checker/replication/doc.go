// Package replication verifies the safety invariants that hold after every event of a simulated run. It
// observes client responses, node state, disk jobs and the results of recovery. Properties of the operation
// history are checked by package linearizability.
//
// The package keeps four models:
//
//   - The replica model (logModel) lists the batches that one replica's disk must hold. It is built from
//     the node's disk jobs.
//   - The partition model (partitionModel) lists a partition's committed batches, which are those below the
//     highest high watermark of any replica.
//   - The cleanup model (cleanup.Log) exists only for a topic with retention or compaction, called a
//     modelled topic. It decides which records may be missing.
//   - The remote model (remoteModel) exists only for a partition that is or was tiered. It lists the objects that
//     the metadata has committed. The replica model of such a partition starts at the local log start offset.
//
// These terms recur:
//
//   - An image is a node's copy of the cluster metadata at one offset of the metadata log.
//   - A view (storage.View) is a snapshot of a log's segment files, and a status (partition.Summary) is a
//     snapshot of a replica's offsets and role.
//   - The chain hash of a batch covers that batch and all before it. Logs are compared by it.
//   - An era is a span of leader epochs between two unclean elections. Within an era, no committed record
//     may be lost.
//   - A node is altered if a fault has rolled back, truncated, removed or changed its files.
//   - A node's data loss is unreported until its next process serves. Before that the controller cannot
//     know of the loss, so the node may be in an ISR although it lacks committed records.
//   - A job is a request from a node to its disk (package job), such as an append or a truncation. It is in
//     doubt if it failed but may still have changed the disk.
//   - A replica is electable if it is in the ISR or is an eligible leader replica (ELR, KIP-966).
//   - A Corruption field of a status or of a recovered log is the corruption that keeps the log offline, or nil.
//
// Checker lists the checkers of these models. DecisionChecker adds the rules for the decisions that a broker takes alone.
// Faults excuse some violations; see package exempt.
package replication
