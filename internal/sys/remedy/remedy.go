// Package remedy counts the connections that a node closes and the requests that it holds back, by reason.
// docs/reference/remedies.md describes the reasons. Like the memory budgets, the counters belong to the process.
package remedy

import "sync/atomic"

// Counter counts the events that have one reason.
type Counter struct {
	Reason string
	atomic.Int64
}

// Closes and Waits list all counters.
var Closes, Waits []*Counter

// The reasons to close a client's connection. Each listener counts its rejected connections and failed logins itself.
var (
	Idle              = newCounter(&Closes, "idle")
	IncompleteRequest = newCounter(&Closes, "incomplete_request")
	InvalidRequest    = newCounter(&Closes, "invalid_request")
	FailedRequest     = newCounter(&Closes, "failed_request")
	StaleMetadata     = newCounter(&Closes, "stale_metadata")
	UnreadResponse    = newCounter(&Closes, "unread_response")
	ResponseMemory    = newCounter(&Closes, "response_memory")
)

// The reasons to hold back a connection or a request.
var (
	ConnectionRate    = newCounter(&Waits, "connection_rate")
	PendingLogins     = newCounter(&Waits, "pending_logins")
	InFlight          = newCounter(&Waits, "in_flight")
	RequestMemory     = newCounter(&Waits, "request_memory")
	TieredResponses   = newCounter(&Waits, "tiered_responses")
	MetadataResponses = newCounter(&Waits, "metadata_responses")
	HTTPMemory        = newCounter(&Waits, "http_memory")
)

func newCounter(list *[]*Counter, reason string) *Counter {
	c := &Counter{Reason: reason}
	*list = append(*list, c)
	return c
}
