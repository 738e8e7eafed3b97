package telemetry

// Shares describes the share partitions (KIP-932) that a node leads.
type Shares struct {
	Sessions int
	// Gauges, in records.
	Locked, PendingDeadLetters int64

	// Counters of offsets, which include transaction markers.
	Acquired, Redelivered        int64
	Accepted, Released, Rejected int64
	Expired                      int64 // their locks timed out
	Exhausted                    int64 // they reached the delivery count limit
	DeadLetters                  int64 // committed to a dead-letter topic
	OversizedDeadLetters         int64 // the part of those that lack their record because of its size

	// Counters of failed attempts.
	DeadLetterFailures, StateWriteFailures, SessionsRejected int64

	// ConsumingGroups are the sorted groups that have a share partition loaded, as they do while a consumer fetches it.
	ConsumingGroups []string
	Blocked         []BlockedDeadLetters // by group, topic id and partition
}

// BlockedDeadLetters describes a share partition whose dead letters cannot be written.
type BlockedDeadLetters struct {
	Group, Topic    string
	Partition       int32
	Records         int64
	DeadLetterTopic string
	Cause, NextStep string
}
