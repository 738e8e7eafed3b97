// Package quota limits rates. Clients and Account implement client quotas; Bucket throttles bytes.
package quota

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

const (
	// unlimited is the rate, in bytes per second, from which nothing is limited. maxIdleMillis is the
	// longest time that one refill credits. Together they keep the arithmetic within 64 bits.
	unlimited     = 1 << 36
	maxIdleMillis = 1 << 24
	// burstMillis is how much unused rate a bucket saves up.
	burstMillis = 100
)

// Bucket is a token bucket that may go into debt, since the size of a fetch is known
// only afterwards. The zero Bucket has no limit.
type Bucket struct {
	limited bool
	rate    int64 // bytes per second
	// balance is negative for a debt. Its unit makes rate the amount that one millisecond adds.
	balance  int64 // thousandths of a byte
	refilled clock.Instant
}

// SetRate sets the limit in bytes per second. Debt is repaid at the new rate.
func (b *Bucket) SetRate(rate int64, now clock.Instant) {
	b.Refill(now)
	if rate >= unlimited {
		*b = Bucket{}
		return
	}
	b.limited, b.rate, b.balance = true, rate, min(b.balance, rate*burstMillis)
}

// Refill credits the time that has passed.
func (b *Bucket) Refill(now clock.Instant) {
	elapsed := now.Sub(b.refilled).Truncate(time.Millisecond)
	b.refilled = b.refilled.Add(elapsed)
	b.balance = min(b.balance+b.rate*min(elapsed.Milliseconds(), maxIdleMillis), b.rate*burstMillis)
}

// Charge counts bytes of throttled traffic, which the caller holds back while Exceeded is true.
func (b *Bucket) Charge(bytes int64) {
	if b.limited {
		b.balance -= 1000 * bytes
	}
}

// ChargeExempt counts bytes of traffic that is never held back. Such traffic runs up at most one second
// of debt, which would otherwise grow without bound.
func (b *Bucket) ChargeExempt(bytes int64) {
	b.balance = min(b.balance, max(b.balance-1000*bytes, -1000*b.rate))
}

// Exceeded reports whether the bucket is in debt.
func (b *Bucket) Exceeded() bool { return b.balance < 0 }

// ReadyAt returns when to check again whether the debt is repaid, or clock.Never.
func (b *Bucket) ReadyAt() clock.Instant {
	switch {
	case !b.Exceeded():
		return b.refilled
	case b.rate == 0:
		return clock.Never
	}
	// The debt (-balance) divided by the rate, rounded up, is the number of milliseconds that repay it.
	return b.refilled.Add(time.Duration(min((b.rate-1-b.balance)/b.rate, maxIdleMillis)) * time.Millisecond)
}
