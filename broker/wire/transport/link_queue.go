package transport

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// maxQueuedWhileDown is small because one-way requests soon become stale.
const maxQueuedWhileDown = 64

// Request is a request to a peer that is due to be written.
type Request struct {
	Body        kmsg.Request
	correlation int32
	size        int // from estimateSize
}

// AppendTo appends the request's frame to p.
func (r Request) AppendTo(p []byte) []byte {
	return wire.AppendRequest(p, r.correlation, "pawl", r.Body)
}

func (r Request) oneWay() bool { return wire.OneWay(r.Body) }

// sendQueue has the unwritten requests of a link, oldest first.
type sendQueue struct {
	requests []Request
	bytes    int // sum of the requests' sizes
}

// push appends r, after dropping the oldest one-way requests as needed to stay within maxBytes. It never
// drops r or a request that expects a response, so the queue may still exceed maxBytes.
func (q *sendQueue) push(r Request, maxBytes int) {
	for q.bytes+r.size > maxBytes {
		i := slices.IndexFunc(q.requests, Request.oneWay)
		if i < 0 {
			break
		}
		q.bytes -= q.requests[i].size
		q.requests = slices.Delete(q.requests, i, i+1)
	}
	q.requests = append(q.requests, r)
	q.bytes += r.size
}

// keepForReconnect keeps only the newest one-way requests. It is called while the link is down, when Link
// has already failed the requests that expect a response.
func (q *sendQueue) keepForReconnect() {
	q.requests = slices.DeleteFunc(q.requests, func(r Request) bool { return !r.oneWay() })
	excess := max(len(q.requests)-maxQueuedWhileDown, 0)
	q.requests = slices.Delete(q.requests, 0, excess)
	q.bytes = 0
	for _, r := range q.requests {
		q.bytes += r.size
	}
}

// baseBytes is the estimated size of a request without bulk data.
const baseBytes = 256

// estimateSize approximates the encoded size of a request in bytes, without encoding it: a fixed amount,
// plus the payload or a rough size for each topic and partition.
func estimateSize(req kmsg.Request) int {
	const (
		progressPartitionBytes = 32
		fetchTopicBytes        = 32
		fetchPartitionBytes    = 48
	)
	switch r := req.(type) {
	case *kmsg.EnvelopeRequest:
		return baseBytes + len(r.RequestData)
	case *wire.QuorumMessages:
		n := baseBytes
		for _, m := range r.Messages {
			n += len(m)
		}
		return n
	case *wire.HealthReport:
		return baseBytes + len(r.Payload)
	case *wire.Repair:
		return baseBytes + len(r.Copy.Batches)
	case *kmsg.ProduceRequest:
		n := baseBytes
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				n += len(p.Records)
			}
		}
		return n
	case *wire.Progress:
		return baseBytes + progressPartitionBytes*len(r.Partitions)
	case *kmsg.FetchRequest:
		n := baseBytes
		for i := range r.Topics {
			n += fetchTopicBytes + fetchPartitionBytes*len(r.Topics[i].Partitions)
		}
		return n
	}
	return baseBytes
}
