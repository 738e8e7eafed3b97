// Package streams implements streams groups. A group is the stream threads of one Kafka Streams application. It
// rebalances like a consumer group, with tasks in place of partitions. The tasks follow from the topology, which the
// first member supplies.
//
// A task is one partition of a subtopology. It has one active member, which processes it, and may have standby
// members, which keep copies of its state. A process is an instance of the application, with one or more members.
//
// The group keeps no index from tasks or instance ids to members, which the replay of records would have to keep
// consistent. It searches the members instead, which is needed only when one joins or gains a task.
//
// A layout is the topology applied to the cluster's topics: the tasks to assign, or the problem that keeps it from
// running.
//
// Source: KIP-1071.
package streams
