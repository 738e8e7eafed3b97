// Package logcopy reads a partition's batches from one log and appends them to another at the same offsets. Backup,
// restore and cluster links are built on it.
//
// A hole is a range of offsets that no batch covers, as Kafka's compaction leaves. Pawl's logs have none: a gap batch
// covers such a range, and holds no records.
//
// As in package kclient, a function does not retry after an error, unless it says so.
package logcopy
