package access

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/access/quota"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	// The estimated processing time of a service's request, and of each byte of its body.
	requestCost  = 100 * time.Microsecond
	bodyByteCost = 50 * time.Nanosecond
	// quotaBurst is the default of quota.window.size.seconds.
	quotaBurst = time.Second
	// maxThrottle is the longest delay. A caller with a larger debt is rejected, so that it gains nothing from
	// concurrent requests.
	maxThrottle = 2 * time.Second

	codeTooManyRequests = 42901 // Confluent's error code
)

// RequestQuota applies request_percentage to the requests of the schema registry and the HTTP proxy. Most registry
// requests never reach a broker, so they have an account of their own, besides the one for the caller's Kafka
// requests. An account's debt is how long its principal must pause to be within the quota again.
type RequestQuota struct {
	quotas func() metadata.QuotaSet
	start  time.Time

	mu       sync.Mutex
	accounts quota.Clients
}

// NewRequestQuota returns a RequestQuota for the cluster's current quotas.
func NewRequestQuota(quotas func() metadata.QuotaSet) *RequestQuota {
	q := &RequestQuota{quotas: quotas, start: time.Now()}
	q.accounts.Burst[quota.Request] = quotaBurst
	return q
}

// Limit returns a handler, to run inside Guard.Service, that delays or rejects a caller who is over the quota.
func (q *RequestQuota) Limit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		principal := CallerOf(r).Principal
		debt := q.charge(principal, 0) // only reads the debt
		if debt > maxThrottle {
			w.Header().Set("Retry-After", strconv.Itoa(int(debt/time.Second)+1))
			WriteServiceError(w, CodedErrorf(codeTooManyRequests, "%s is over its request_percentage quota; retry in %v",
				principal, debt.Round(time.Millisecond)))
			return
		}
		q.charge(principal, requestCost)
		if debt > 0 {
			select {
			case <-time.After(debt):
			case <-r.Context().Done():
				WriteServiceError(w, r.Context().Err())
				return
			}
		}
		body := &countingBody{ReadCloser: r.Body}
		r.Body = body
		next.ServeHTTP(w, r)
		q.charge(principal, time.Duration(body.bytes)*bodyByteCost)
	})
}

// charge adds cost to a principal's account, and returns its debt.
func (q *RequestQuota) charge(principal string, cost time.Duration) time.Duration {
	quotas := q.quotas()
	if quotas.Len() == 0 {
		return 0
	}
	_, user, _ := strings.Cut(principal, ":")
	q.mu.Lock()
	defer q.mu.Unlock()
	now := clock.Instant(time.Since(q.start))
	account := q.accounts.Accounts(quotas, quota.Client{User: user, ID: ClientID}, now)[quota.Request]
	account.Charge(int64(cost), now)
	return account.Debt(now)
}

type countingBody struct {
	io.ReadCloser
	bytes int64
}

func (b *countingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes += int64(n)
	return n, err
}
