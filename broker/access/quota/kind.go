package quota

import (
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Kind is a resource that client quotas limit.
type Kind uint8

// The kinds, and the unit in which each is charged.
const (
	Produce  Kind = iota // bytes of requests
	Fetch                // bytes of responses
	Request              // nanoseconds of processing
	Mutation             // partitions created or deleted (KIP-599)
	NumKinds
)

// String returns the key by which the quota is set.
func (k Kind) String() string {
	return [NumKinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}[k]
}

// nanosPerUnit converts usage to time. Divided by a quota's value in millionths, it gives the nanoseconds that
// the quota needs to allow one unit of usage. The value is in units per second (hence 1e9), or for Request a
// percentage of the time (hence 100). The factor 1e6 cancels the millionths.
func (k Kind) nanosPerUnit() uint64 {
	if k == Request {
		return 100 * 1e6
	}
	return 1e9 * 1e6
}

// connectionRate is the only quota of an IP address.
const connectionRate = "connection_creation_rate"

// Validate returns an error unless a quota may be set to its value.
func Validate(q *metadata.ClientQuota) error {
	// The value is a float64, but is checked by its IEEE 754 bits, because the deterministic core uses only
	// integers. The bits of positive floats are ordered like their values, and those of NaNs and negative
	// floats are greater than those of infinity. The constants are the bits of +Inf and of 2^63.
	const infinityBits, maxInt64Bits = 0x7ff << 52, (1023 + 63) << 52
	isByteRate := q.Key == Produce.String() || q.Key == Fetch.String()
	switch {
	case q.Entity.IP.Present != (q.Key == connectionRate):
		return fmt.Errorf("%s is the only quota of an ip, and no other entity has it", connectionRate)
	case q.Key == connectionRate && (q.Millionths() > math.MaxInt32*1e6 || q.Millionths()%1e6 != 0):
		return fmt.Errorf("%s must be a 32-bit integer", q.Key)
	case !isByteRate && q.Key != connectionRate && q.Key != Request.String() && q.Key != Mutation.String():
		return fmt.Errorf("unknown quota %.100q; want %s, %s, %s or %s", q.Key, Produce, Fetch, Request, Mutation)
	case q.ValueBits >= infinityBits || q.Millionths() == 0:
		return fmt.Errorf("%s must be finite and at least 0.000001", q.Key)
	case isByteRate && (q.ValueBits > maxInt64Bits || q.Millionths()%1e6 != 0):
		return fmt.Errorf("%s must be a 64-bit integer", q.Key)
	}
	return nil
}
