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
// correct throttle time must lie (see replied).

const (
	produceKey, fetchKey = "producer_byte_rate", "consumer_byte_rate"

	burst              = time.Second          // the default quota.window.size.seconds
	rounding           = 2 * time.Millisecond // tolerance of the lower bound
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

// rateOf returns the value of the most specific quota that covers a request, multiplied by a million, or 0
// if there is none. key is the quota's name. A match on the user outranks one on the client id, and an
// exact name outranks the default.
func rateOf(m *cluster.Machine, x *exchange, key string) (rate int64) {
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
		s := 3*score(q.Entity.User, strings.TrimPrefix(string(x.Principal), "User:")) + score(q.Entity.ClientID, x.ClientID)
		if q.Key == key && s > best {
			best, rate = s, q.Millionths()
		}
	}
	return rate
}

// add charges bytes of the request x to a client's quota and returns its meter. A change of any quota
// clears the meter's usage. If the quotas have changed since x arrived, the bytes count only in
// totalBytes.
func (ms meters) add(m *cluster.Machine, x *exchange, key string, bytes int64) *meter {
	k := meterKey{x.Principal, key}
	if ms.byKey[k] == nil {
		ms.byKey[k] = &meter{}
	}
	mt := ms.byKey[k]
	if quotas := m.Node.Image().Quotas(); quotas != mt.quotas {
		mt.quotas, mt.usage = quotas, nil
	}
	if mt.totalBytes += bytes; x.quotas == mt.quotas {
		mt.usage = append(mt.usage, usage{m.Now(), bytes})
	}
	return mt
}

// arrived notes the quotas that apply to a new request, and charges it if it is a Produce.
func (ms meters) arrived(m *cluster.Machine, x *exchange) {
	if x.quotas = m.Node.Image().Quotas(); x.Produce != nil {
		ms.add(m, x, produceKey, x.Size)
	}
}

// replied returns what is wrong with a response's throttle time, or "". The time must be long
// enough that the client stays within its rate over every recent interval, allowing for one
// burst. It must not exceed the time that all the client's bytes take at that rate.
func (ms meters) replied(m *cluster.Machine, x *exchange, r wire.Response) string {
	var mt *meter
	var millis int32
	key := produceKey
	switch resp := r.Body.(type) {
	case *kmsg.ProduceResponse:
		// arrived has charged the request. Adding 0 bytes only gets the meter.
		mt, millis = ms.add(m, x, key, 0), resp.ThrottleMillis
	case *wire.FetchResponse:
		var bytes int64
		for _, t := range resp.Topics {
			bytes += t.Partitions[0].Records.Len
		}
		key = fetchKey
		mt, millis = ms.add(m, x, key, bytes), resp.ThrottleMillis
		mt.totalBytes += fetchOverheadBytes
	default:
		return ""
	}
	var least, most time.Duration
	if rate := time.Duration(rateOf(m, x, key) / 1e6); rate > 0 {
		most = time.Duration(mt.totalBytes) * time.Second / rate
		var bytes int64
		// For the interval from each usage until now, take the time that its bytes need at the rate, less
		// the burst and the time that has passed. If the quotas have changed since the request arrived,
		// least stays 0.
		for i := len(mt.usage) - 1; i >= 0 && x.quotas == mt.quotas; i-- {
			bytes += mt.usage[i].bytes
			least = max(least, time.Duration(bytes)*time.Second/rate-burst-m.Now().Sub(mt.usage[i].at))
		}
	}
	// The request time quota is not modelled. It may throttle for up to one quota window.
	if rateOf(m, x, "request_percentage") > 0 {
		most = max(most, burst)
	}
	// Mute is how long the node stops admitting requests on the connection. It must equal the throttle
	// time in the response.
	if r.Mute != cluster.Millis(int64(millis)) || r.Mute < least-rounding || r.Mute > most {
		return fmt.Sprintf("throttle time of %d ms and muted for %v, want %v to %v", millis, r.Mute, least, most)
	}
	return ""
}
