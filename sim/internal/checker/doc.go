// Package checker groups the simulator's checkers by subject. sim/CHECKS.md describes
// each check.
//
//	replication   safety after every event: leaders, replicas, storage, the quorum, groups, each broker's decisions
//	metalog       elections of the metadata quorum, and that all nodes apply the same images
//	consensus     the votes, commits, leases, recoveries and pledges of the metadata quorum
//	decision      the quality and the cause of each change of the metadata
//	delay         bounds for the waits that no fault explains
//	resumption    that partitions with intact disks resume in time, and without an operator
//	cleanup       the reference model of retention and compaction
//	transactions  atomicity, isolation, fencing and exactly-once processing
//	lastcopy      the last copy of each record, also beyond the fault model
//	ownership     partition ownership in consumer groups, as the members see it
//	share         share groups and their dead letters
//	schemas       the schema registry's history, against a sequential model
//	backups       backups against the run's history, and restored clusters against their backups
//	links         the destination of a cluster link against its source
//	access        authorization and quotas
//	liveness      a probe client that requires each API to work on a healed cluster
//	observer      small checks that observe the cluster, one per file
//
// Properties of the operation history are checked by package linearizability, which also
// runs against real clusters.
package checker
