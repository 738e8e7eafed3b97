package quota

import (
	"math"
	"math/bits"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// maxDebt is the longest throttle time that the protocol can express.
const maxDebt = math.MaxInt32 * time.Millisecond

// Account is the usage of the clients that share one quota. It is a token bucket kept as a single time (the
// generic cell rate algorithm), so the long-run rate is exact. Usage is converted to the time that the
// quota needs to allow it, which advances paidUntil. If paidUntil is in the future, the difference is the
// debt, for which the clients are throttled. If it is in the past, the difference is saved quota. A nil
// *Account has no limit.
type Account struct {
	kind            Kind
	quotaMillionths uint64        // the quota's value, multiplied by a million
	burst           time.Duration // how much unused quota is saved up
	paidUntil       clock.Instant
}

// Charge records usage, in the unit of the account's Kind. At most burst of saved quota counts toward it,
// and the debt is capped at maxDebt.
func (a *Account) Charge(units int64, now clock.Instant) {
	if a == nil {
		return
	}
	cost := mulDiv(uint64(units), a.kind.nanosPerUnit(), a.quotaMillionths)
	start := max(a.paidUntil, now.Add(-a.burst))
	a.paidUntil = min(start.Add(cost), now.Add(maxDebt))
}

// Debt returns how long the clients must pause to be within the quota.
func (a *Account) Debt(now clock.Instant) time.Duration {
	if a == nil {
		return 0
	}
	return max(a.paidUntil.Sub(now), 0)
}

// BurstUnits returns the usage that an idle account allows at once.
func (a *Account) BurstUnits() int64 {
	return int64(mulDiv(uint64(a.burst), a.quotaMillionths, a.kind.nanosPerUnit()))
}

// setQuota changes the rate. Debt is repaid at the new one.
func (a *Account) setQuota(millionths uint64, now clock.Instant) {
	if debt := a.Debt(now); debt > 0 {
		a.paidUntil = now.Add(mulDiv(uint64(debt), a.quotaMillionths, millionths))
	}
	a.quotaMillionths = millionths
}

// isIdle reports whether the account has saved up its whole burst, and so is the same as a new one.
func (a *Account) isIdle(now clock.Instant) bool { return a.paidUntil <= now.Add(-a.burst) }

// mulDiv returns n*mul/div, and at most maxDebt. The product has 128 bits, so it cannot overflow.
func mulDiv(n, mul, div uint64) time.Duration {
	hi, lo := bits.Mul64(n, mul)
	if hi >= div { // the quotient would not fit in 64 bits
		return maxDebt
	}
	quotient, _ := bits.Div64(hi, lo, div)
	return time.Duration(min(quotient, uint64(maxDebt)))
}
