package transfer

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

// StallTimeout is how long a request to a store may go without progress.
const StallTimeout = 20 * time.Second

// Watchdog is an HTTP transport for one request, which it cancels when no bytes have moved for a while. A deadline
// would have to allow for the largest object on the slowest link.
type Watchdog struct {
	Context context.Context // ends with the parent, at a stall, and at Stop
	cancel  context.CancelCauseFunc
	base    http.RoundTripper
	timeout time.Duration
	timer   *time.Timer
}

// StartWatchdog returns a running watchdog, which the caller must stop.
func StartWatchdog(parent context.Context, base http.RoundTripper, timeout time.Duration) *Watchdog {
	w := &Watchdog{base: base, timeout: timeout}
	w.Context, w.cancel = context.WithCancelCause(parent)
	w.timer = time.AfterFunc(timeout, func() { w.cancel(fmt.Errorf("no progress for %v", timeout)) })
	return w
}

// Stop ends the request.
func (w *Watchdog) Stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// RoundTrip implements http.RoundTripper.
func (w *Watchdog) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.WithContext(w.Context)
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
	watchdog *Watchdog
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.watchdog.timer.Reset(b.watchdog.timeout)
	return b.ReadCloser.Read(p)
}
