package access

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// This file checks the throttle times of Produce and Fetch responses. It does not reproduce the broker's
// rate measurement. It counts each client's bytes in a meter, and derives from that a range in which any
// correct throttle time must lie (see checkThrottleTime).

const (
	produceKey = "producer_byte_rate"
	fetchKey   = "consumer_byte_rate"

	quotaWindow        = time.Second          // the default quota.window.size.seconds
	roundingTolerance  = 2 * time.Millisecond // of the lower bound
	fetchOverheadBytes = 100                  // upper bound of a Fetch response's size without its records
)

// meters holds the meters of one node process, by client and quota.
type meters struct{ byKey map[meterKey]*meter }

type meterKey struct {
	client wire.Principal
	quota  string
}

// meter counts a client's bytes against one byte-rate quota. The broker may or may not count bytes from
// before a change of the quotas, so the meter keeps two figures. usage has only the bytes that certainly
// count, and gives the shortest acceptable throttle time. totalBytes has all that may count, and gives the
// longest.
type meter struct {
	quotas     metadata.QuotaSet // the cluster's quotas when usage was last cleared
	usage      []usage           // since the quotas last changed
	totalBytes int64             // since the process started
}

type usage struct {
	at    clock.Instant
	bytes int64
}

// quotaMillionths returns the value of the most specific quota that covers a request, multiplied by a million, or 0
// if there is none. key is the quota's name. A match on the user outranks one on the client id, and an
// exact name outranks the default.
func quotaMillionths(m *cluster.Machine, request *tenantRequest, key string) (rate int64) {
	// score rates the user or the client id of a quota from 0 to 2. Another client's name makes the total
	// negative, which excludes the quota. The user's weight of 3 exceeds any score of the client id.
	score := func(n metadata.QuotaName, name string) int {
		switch {
		case !n.Present:
			return 0
		case n.Default:
			return 1
		case n.Name == name:
			return 2
		}
		return -100
	}
	best := 0
	for q := range m.Node.Image().Quotas().All() {
		s := 3*score(q.Entity.User, strings.TrimPrefix(string(request.Principal), "User:")) + score(q.Entity.ClientID, request.ClientID)
		if q.Key == key && s > best {
			best, rate = s, q.Millionths()
		}
	}
	return rate
}

// charge charges bytes of a request to a client's quota and returns its meter. A change of any quota
// clears the meter's usage. If the quotas have changed since the request arrived, the bytes count only in
// totalBytes.
func (ms meters) charge(m *cluster.Machine, request *tenantRequest, key string, bytes int64) *meter {
	k := meterKey{request.Principal, key}
	if ms.byKey[k] == nil {
		ms.byKey[k] = &meter{}
	}
	clientMeter := ms.byKey[k]
	if quotas := m.Node.Image().Quotas(); quotas != clientMeter.quotas {
		clientMeter.quotas = quotas
		clientMeter.usage = nil
	}
	clientMeter.totalBytes += bytes
	if request.quotas == clientMeter.quotas {
		clientMeter.usage = append(clientMeter.usage, usage{m.Now(), bytes})
	}
	return clientMeter
}

// chargeRequest notes the quotas that apply to a new request, and charges it if it is a Produce.
func (ms meters) chargeRequest(m *cluster.Machine, request *tenantRequest) {
	request.quotas = m.Node.Image().Quotas()
	if request.Produce != nil {
		ms.charge(m, request, produceKey, request.Size)
	}
}

// checkThrottleTime returns what is wrong with a response's throttle time, or "". The time must be long
// enough that the client stays within its rate over every recent interval, allowing for a burst of one
// quota window. It must not exceed the time that all the client's bytes take at that rate.
func (ms meters) checkThrottleTime(m *cluster.Machine, request *tenantRequest, r wire.Response) string {
	var clientMeter *meter
	var throttleMillis int32
	key := produceKey
	switch resp := r.Body.(type) {
	case *kmsg.ProduceResponse:
		// chargeRequest has counted the request. Charging 0 bytes only gets the meter.
		clientMeter = ms.charge(m, request, key, 0)
		throttleMillis = resp.ThrottleMillis
	case *wire.FetchResponse:
		var bytes int64
		for _, t := range resp.Topics {
			bytes += t.Partitions[0].Records.Len
		}
		key = fetchKey
		throttleMillis = resp.ThrottleMillis
		clientMeter = ms.charge(m, request, key, bytes)
		clientMeter.totalBytes += fetchOverheadBytes
	default:
		return ""
	}

	var minThrottle, maxThrottle time.Duration
	if rate := time.Duration(quotaMillionths(m, request, key) / 1e6); rate > 0 {
		maxThrottle = time.Duration(clientMeter.totalBytes) * time.Second / rate
		var bytes int64
		// For the interval from each usage until now, take the time that its bytes need at the rate, less
		// the quota window and the time that has passed. If the quotas have changed since the request
		// arrived, minThrottle stays 0.
		for i := len(clientMeter.usage) - 1; i >= 0 && request.quotas == clientMeter.quotas; i-- {
			bytes += clientMeter.usage[i].bytes
			minThrottle = max(minThrottle, time.Duration(bytes)*time.Second/rate-quotaWindow-m.Now().Sub(clientMeter.usage[i].at))
		}
	}
	// The request time quota is not modelled. It may throttle for up to one quota window.
	if quotaMillionths(m, request, "request_percentage") > 0 {
		maxThrottle = max(maxThrottle, quotaWindow)
	}
	// Mute is how long the node stops admitting requests on the connection. It must equal the throttle
	// time in the response.
	if r.Mute != cluster.Millis(int64(throttleMillis)) || r.Mute < minThrottle-roundingTolerance || r.Mute > maxThrottle {
		return fmt.Sprintf("throttle time of %d ms and muted for %v, want %v to %v", throttleMillis, r.Mute, minThrottle, maxThrottle)
	}
	return ""
}
