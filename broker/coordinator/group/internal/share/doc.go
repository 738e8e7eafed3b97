// Package share implements share groups, whose members consume partitions together (KIP-932). The partitions' leaders
// lock single records, so an assignment only spreads the load: members may have a partition in common, and nothing is
// revoked. A partition is assigned once the share coordinator has initialized its state.
//
// A group's state is the start offsets and delivery state of its share partitions, which the share coordinators
// store. A state epoch numbers the changes to it, so that a stale request is fenced. An administrator's change needs
// an empty group, and takes turns with the others: submit queues it, run starts it, and finish responds.
package share
