package backend

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

// watchdog is an HTTP transport for one request, which it cancels when no bytes have moved for a while. A deadline
// would have to allow for the largest object on the slowest link.
type watchdog struct {
	ctx     context.Context // ends with the parent, at a stall, and at stop
	cancel  context.CancelCauseFunc
	base    http.RoundTripper
	timeout time.Duration
	timer   *time.Timer
}

func startWatchdog(parent context.Context, base http.RoundTripper, timeout time.Duration) *watchdog {
	w := &watchdog{base: base, timeout: timeout}
	w.ctx, w.cancel = context.WithCancelCause(parent)
	w.timer = time.AfterFunc(timeout, func() { w.cancel(fmt.Errorf("no progress for %v", timeout)) })
	return w
}

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// RoundTrip implements http.RoundTripper.
func (w *watchdog) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.WithContext(w.ctx)
	if req.Body != nil && req.Body != http.NoBody {
		req.Body = watchedBody{req.Body, w}
	}
	resp, err := w.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	resp.Body = watchedBody{resp.Body, w}
	return resp, nil
}

// watchedBody reports each read to a watchdog.
type watchedBody struct {
	io.ReadCloser
	watchdog *watchdog
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.watchdog.timer.Reset(b.watchdog.timeout)
	return b.ReadCloser.Read(p)
}
