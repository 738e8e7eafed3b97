package telemetry

import "time"

// Tiering describes a node's use of its object store. It is zero for a node without one.
type Tiering struct {
	// StoreError is why requests to the store fail, or empty. They have done so for FailingFor. StoreRejects is set
	// if the error will not go away by itself, as with wrong credentials.
	StoreError   string
	FailingFor   time.Duration
	StoreRejects bool

	// Requests to the store, and the bytes of those that succeeded.
	Puts, Gets, Deletes, Lists int64
	PutBytes, GetBytes         int64
	// The tasks of each queue. A task is a few requests, such as the upload of one object.
	Downloads, Uploads, Cleanups ObjectTasks

	UploadLagBytes int64 // the sum of RemoteLog.UploadLagBytes
	SizeBytes      int64 // the sum of RemoteLog.SizeBytes over the partitions that this node leads
	FailingLogs    int   // those of them that have a RemoteLog.Error
	CacheBytes     int64
	// Reads that the cache has served, and chunks that were loaded into it.
	CacheHits, CacheLoads int64
	CorruptReads          int64 // found an object missing, truncated or changed

	KeptObjects int // the sum of RemoteLog.Kept
	// The active controller sets these. ForeignClaim is the key of the claim of another copy of the cluster, or empty.
	// Unknown has the objects of partitions that the metadata has never had.
	ForeignClaim string
	Unknown      KeptObjects
}

// KeptObjects counts objects that the metadata does not explain.
type KeptObjects struct {
	Objects int
	First   string // a key
}

// ObjectTasks counts the tasks of one queue of the object store.
type ObjectTasks struct {
	Waiting, Running  int
	Completed, Failed int64
	Time              time.Duration // that the completed and failed tasks ran
}

// RemoteLog describes a replica's partition in the object store.
type RemoteLog struct {
	SizeBytes int64
	// TotalBytes is the size of the partition in both tiers, where each record counts once.
	TotalBytes int64
	// OldestMillis is the timestamp of the first uploaded batch, or 0.
	OldestMillis int64
	// The limits of the log on disk, or -1. They are those of the whole log while the store fails.
	LocalRetentionMillis, LocalRetentionBytes int64

	// The rest is set only on the leader.

	// UploadLagBytes is the size of the sealed segments that are not uploaded.
	UploadLagBytes int64
	// Error is why an object cannot be written or read although the store works, or empty.
	Error string
	// LostFrom and LostTo are the first range of offsets whose objects are missing or corrupt, if that is the Error.
	LostFrom, LostTo int64
	// Kept has the objects whose records are not in the partition.
	Kept KeptObjects
}
