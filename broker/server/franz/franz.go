// Package franz runs package kclient on a real cluster, with franz-go's connections, real time and goroutines.
package franz

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

// New returns a client that uses the connections and the identity of client until ctx ends.
func New(ctx context.Context, client *kgo.Client) *kclient.Client {
	return &kclient.Client{Runtime: NewRuntime(ctx), Transport: Transport{Context: ctx, Client: client}}
}

// CloseOnCancel closes a client when ctx ends. A client that has ctx as its kgo.WithContext needs this: it stops sending
// then, but fails its buffered records only on Close, so that ProduceSync may never return.
func CloseOnCancel(ctx context.Context, client *kgo.Client) {
	context.AfterFunc(ctx, client.Close)
}

// Transport implements kclient.Transport. franz-go itself routes and retries a request to kclient.AnyNode, so that of
// a group reaches the coordinator that it has cached.
type Transport struct {
	Context context.Context
	Client  *kgo.Client
	Timeout time.Duration // of each request, unless it is 0
}

// Request returns kerr.UnsupportedVersion if the broker lacks the API, and kerr.BrokerNotAvailable if the cluster no longer
// lists it.
func (t Transport) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	ctx := t.Context
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.Timeout)
		defer cancel()
	}
	var to kmsg.Requestor = t.Client
	if node != kclient.AnyNode {
		to = t.Client.Broker(int(node))
	}
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		req = VersionedFetch(fetch)
	}
	resp, err := to.Request(ctx, req)
	if IsUnsupported(err) {
		err = fmt.Errorf("%v: %w", err, kerr.UnsupportedVersion)
	} else if err != nil && node >= 0 && err.Error() == "unknown broker" { // franz-go does not export this error
		err = kerr.BrokerNotAvailable
	}
	return resp, err
}

// VersionedFetch limits a request to the versions with topic names if it lacks a topic id. Kafka with an
// inter.broker.protocol.version below 2.8 offers the later versions, but has no ids.
func VersionedFetch(req *kmsg.FetchRequest) kmsg.Request {
	if slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		return fetchByName{req}
	}
	return req
}

type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

// IsUnsupported reports whether err says that a broker lacks an API, or the version of it that is needed.
// franz-go does not export its errors for these cases, so their text is matched.
func IsUnsupported(err error) bool {
	return err != nil && (errors.Is(err, kerr.UnsupportedVersion) ||
		strings.Contains(err.Error(), "request key is unknown") ||
		strings.Contains(err.Error(), "broker is too old"))
}

// Retry repeats attempt while isRetriable accepts its error, until ctx ends. The retries are frequent, since a user is
// waiting. It returns the last error that says more than that the time is up.
func Retry(ctx context.Context, isRetriable func(error) bool, attempt func() error) (last error) {
	policy := kclient.Retry{If: isRetriable, For: kclient.Forever, MaxBackoff: 100 * time.Millisecond}
	_ = policy.Do(NewRuntime(ctx), func() error {
		if err := attempt(); last == nil || !errors.Is(err, context.DeadlineExceeded) {
			last = err
		}
		return last
	})
	return last
}

// Sleep returns ctx.Err() after d, or when ctx ends.
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	return ctx.Err()
}

// NewRuntime returns a runtime that is interrupted when ctx ends.
func NewRuntime(ctx context.Context) kclient.Runtime { return &runtime{ctx: ctx, began: time.Now()} }

type runtime struct {
	sync.Mutex
	ctx   context.Context
	began time.Time
}

func (r *runtime) Now() clock.Instant          { return clock.Instant(1).Add(time.Since(r.began)) }
func (*runtime) Wall() record.Timestamp        { return record.Timestamp(time.Now().UnixMilli()) }
func (r *runtime) Sleep(d time.Duration) error { return Sleep(r.ctx, d) }

func (*runtime) Parallel(n int, worker func()) {
	var wg sync.WaitGroup
	for range n {
		wg.Go(worker)
	}
	wg.Wait()
}
