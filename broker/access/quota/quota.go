// Package quota limits rates. Clients and Account implement Kafka's client quotas. Bucket is separate from them,
// and limits the bytes per second of one stream of traffic.
package quota

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

const (
	// unlimitedRate is the rate, in bytes per second, from which nothing is limited. maxIdleMillis is the
	// longest time that one refill credits. Together they keep the arithmetic within 64 bits.
	unlimitedRate = 1 << 36
	maxIdleMillis = 1 << 24
	// burstMillis is how much unused rate a bucket saves up.
	burstMillis = 100
	// unitsPerByte converts bytes to the unit of Bucket.balance.
	unitsPerByte = 1000
)

// Bucket is a token bucket that may go into debt, since the size of a fetch is known
// only afterwards. The zero Bucket has no limit.
type Bucket struct {
	limited        bool
	bytesPerSecond int64
	// balance is negative for a debt. Its unit makes bytesPerSecond the amount that one millisecond adds.
	balance    int64 // thousandths of a byte
	refilledAt clock.Instant
}

// SetRate sets the limit in bytes per second. Debt is repaid at the new rate.
func (b *Bucket) SetRate(rate int64, now clock.Instant) {
	b.Refill(now)
	if rate >= unlimitedRate {
		*b = Bucket{}
		return
	}
	b.limited = true
	b.bytesPerSecond = rate
	b.balance = min(b.balance, rate*burstMillis)
}

// Refill credits the time that has passed.
func (b *Bucket) Refill(now clock.Instant) {
	elapsed := now.Sub(b.refilledAt).Truncate(time.Millisecond)
	b.refilledAt = b.refilledAt.Add(elapsed)
	credit := b.bytesPerSecond * min(elapsed.Milliseconds(), maxIdleMillis)
	b.balance = min(b.balance+credit, b.bytesPerSecond*burstMillis)
}

// Charge counts bytes of throttled traffic, which the caller holds back while Exceeded is true.
func (b *Bucket) Charge(bytes int64) {
	if b.limited {
		b.balance -= unitsPerByte * bytes
	}
}

// ChargeExempt counts bytes of traffic that is never held back. Such traffic runs up at most one second
// of debt, which would otherwise grow without bound.
func (b *Bucket) ChargeExempt(bytes int64) {
	oneSecondOfDebt := -unitsPerByte * b.bytesPerSecond
	charged := max(b.balance-unitsPerByte*bytes, oneSecondOfDebt)
	b.balance = min(b.balance, charged) // a deeper debt is not forgiven
}

// TimeFor returns how long the limit needs to allow bytes, but at most the time for which credit is saved up.
func (b *Bucket) TimeFor(bytes int64) time.Duration {
	if b.bytesPerSecond == 0 {
		return 0
	}
	return time.Duration(min(bytes*1_000_000/b.bytesPerSecond, burstMillis*1000)) * time.Microsecond
}

// Exceeded reports whether the bucket is in debt.
func (b *Bucket) Exceeded() bool { return b.balance < 0 }

// ReadyAt returns when to check again whether the debt is repaid, or clock.Never.
func (b *Bucket) ReadyAt() clock.Instant {
	switch {
	case !b.Exceeded():
		return b.refilledAt
	case b.bytesPerSecond == 0:
		return clock.Never
	}
	debt := -b.balance
	repayMillis := (debt + b.bytesPerSecond - 1) / b.bytesPerSecond // rounded up
	return b.refilledAt.Add(time.Duration(min(repayMillis, maxIdleMillis)) * time.Millisecond)
}
