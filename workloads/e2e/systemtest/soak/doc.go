// Package soak checks that a cluster can run unattended. `make soak` runs three
// pawl processes with a small disk budget and `ulimit -n 256`. Half of the
// partitions are compacted, a quarter expire by size and a quarter by time.
//
// In each round, franz-go writes as many bytes to every node as its disk budget
// holds, while a classic group and a KIP-848 group consume. A round also creates,
// fills and deletes a topic and restarts node 2 or 3 with kill -9. It then reads
// every partition to check that nothing within retention was lost. Node 1 runs
// throughout, so that leaks accumulate.
//
// Disk use, descriptors, memory and the CPU time of a restart must stay flat from
// the early rounds to the late ones. The measurements need Linux's /proc.
//
// `make soak SUITE=clients` runs three nodes with the default limits beside the clients of
// package rudehttp, and others that send and read large records and schemas. No node
// may exit, lose a record or exceed the memory in docs/operations/sizing.md.
package soak
