package health

// This file has the types that a node's health monitor exchanges with its host, the process around the
// deterministic core. The host stores the history and delivers the notifications. Times (At, NotAfter) are in
// milliseconds since 1970.

// The columns of a Row. They are stored and sent by position, so new ones go last.
const (
	BytesIn = iota
	BytesOut
	RecordsIn
	Requests
	RequestErrors
	ProduceP99
	SyncP99
	DiskUsedBytes
	DiskFreeBytes
	LogBytes
	Leaders
	Replicas
	UnderReplicatedPartitions
	Lag
	Connections
	Columns // the number of columns
)

// SeriesNames returns the name of each column. A series is the values of one column over time. The first
// five are rates per second.
func SeriesNames() [Columns]string {
	return [...]string{"bytes_in", "bytes_out", "records_in", "requests", "request_errors", "produce_p99_us", "sync_p99_us",
		"disk_used_bytes", "disk_free_bytes", "log_bytes", "leaders", "replicas", "under_replicated", "consumer_lag", "connections"}
}

// Missing is the value of a column without a measurement. All others are at least 0.
const Missing = -1

// Row is the values of one node's series at one time.
type Row struct {
	At     int64
	Node   int32
	Values []int64 // by column; another release may have fewer or more
}

// Usage is the traffic of topics and the lag of groups at one time, in the whole cluster or in the partitions
// that one node serves. Each list is limited to its largest entries.
type Usage struct {
	At     int64          `json:"-"`
	Topics []TopicTraffic `json:"topics,omitempty"`
	Lags   []GroupLag     `json:"lags,omitempty"`
}

// TopicTraffic is the traffic of a topic per second.
type TopicTraffic struct {
	Topic     string `json:"topic"`
	BytesIn   int64  `json:"in,omitempty"`
	BytesOut  int64  `json:"out,omitempty"`
	RecordsIn int64  `json:"records,omitempty"`
}

// GroupLag is the number of records by which a group is behind in a topic.
type GroupLag struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	Lag   int64  `json:"lag,omitempty"`
}

// Options is what a host tells a node's monitor at startup.
type Options struct {
	Enabled      bool
	HasReceivers bool   // the host can deliver notifications
	State        []byte // the last Output.State of the previous process, if any
}

// Output is what a node's monitor gives its host after each periodic evaluation of the cluster's health. It
// is immutable.
type Output struct {
	Status *Status
	// Rows and Events are new since the last Output.
	Rows   []Row
	Events []Event
	Usage  Usage
	// State, if not nil, is to be saved for the next process.
	State []byte

	// Undelivered and Announced are set only on the notifier, the one node that sends notifications.
	// Undelivered is for the webhook, and repeats each notification until a HostReport confirms it.
	// Announced is for Alertmanager, and has all firing and recently resolved alerts.
	Undelivered []Notification
	Announced   []Notification
}

// HostReport is what only a node's host knows. Each replaces the one before.
type HostReport struct {
	Delivered    []string // ids of notifications that the webhook has accepted
	Problems     []Problem
	Certificates []Certificate
	Connections  int64
	Limits       []Limit       `json:",omitempty"`
	Links        []ClusterLink `json:",omitempty"`
	PeerFailures []PeerFailure `json:",omitempty"`
}

// PeerFailure is why a node's connections to another node fail.
type PeerFailure struct {
	Node        int32  `json:"node"`
	Error       string `json:"error"`
	Established bool   `json:"established,omitempty"` // the connection had opened
}

// ClusterLink summarizes a node's part in a cluster link.
type ClusterLink struct {
	Name, Error   string
	BehindSeconds int64 // since the partition Slowest was last caught up
	Slowest       string
	Incomplete    string // a partition that lacks records or tombstones, or empty
	Stall         string `json:",omitempty"` // the open transaction for which Slowest waits
	// Differs is the first topic, partition, group or the like that the link cannot copy, and Difference says why.
	Differs, Difference string `json:",omitempty"`
}

// Limit is the use of a resource for which requests are rejected at Max.
type Limit struct {
	Name      string // what is counted, such as "share sessions of User:alice"
	Used, Max int64
	NextStep  string // how to lower Used or raise Max
}

// Certificate is a TLS certificate in use.
type Certificate struct {
	Name      string
	NotAfter  int64
	NotBefore int64 // zero if it is unknown
}
