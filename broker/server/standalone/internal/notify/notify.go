// Package notify delivers alerts to a webhook and to Alertmanager.
//
// A Sender has no queue of its own. It is given the current notifications after each
// evaluation and retries until its receiver has them, so a dead receiver costs one
// goroutine and at most one connection.
package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

const (
	requestTimeout = 10 * time.Second
	minBackoff     = 250 * time.Millisecond
	maxBackoff     = 30 * time.Second
)

// Sender delivers to one receiver. A request can end in three ways. If it is accepted, its notifications are
// done. If it fails, as with a timeout or a 5xx status, it is retried with backoff. If the receiver rejects
// its body with a 4xx status, the offending notifications are set aside and retried rarely.
type Sender struct {
	name   string // for messages; without the URL's credentials, path and query, which may be secret
	url    string
	client *http.Client
	log    *slog.Logger
	wake   chan struct{} // tells Run that Update was called

	// selectFrom selects this receiver's notifications.
	selectFrom func(*health.Output) []health.Notification
	// requestBody turns a batch into the value to post as JSON.
	requestBody func([]health.Notification) any
	// resendInterval is how often an accepted notification is repeated, or 0 for never.
	resendInterval time.Duration

	// These belong to the goroutine of Run. Their keys are notification ids.
	accepted map[string]time.Time // when the receiver last accepted each
	rejected map[string]rejection

	mu      sync.Mutex
	current []health.Notification // from the latest Update
	err     error                 // of the last attempt
}

// rejection is a notification that the receiver has rejected in a request of its own.
type rejection struct {
	health.Notification
	at  time.Time
	err error
}

func newSender(kind string, u *url.URL, log *slog.Logger) *Sender {
	return &Sender{
		name: kind + " at " + u.Host, url: u.String(), log: log, wake: make(chan struct{}, 1),
		client: &http.Client{
			Timeout:   requestTimeout,
			Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10},
			// Following a redirect would turn the POST into a GET, and report success.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// Update replaces the notifications to deliver. It does not block.
func (s *Sender) Update(out *health.Output) {
	s.mu.Lock()
	s.current = s.selectFrom(out)
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Err returns why notifications are waiting, or nil.
func (s *Sender) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Run delivers until ctx ends. It calls onDelivered, if not nil, with the ids in each
// accepted request.
func (s *Sender) Run(ctx context.Context, onDelivered func(ids []string)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
			if done := s.attempt(ctx, onDelivered); done {
				break
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(backoff):
			}
		}
	}
}

// attempt posts the notifications that are due, and then retries rejected ones. It returns false if a request
// failed, so that Run must try again. A rejection does not count as that, but both set the error that Err
// returns. Only the first error after a success is logged.
func (s *Sender) attempt(ctx context.Context, onDelivered func([]string)) bool {
	err := s.deliver(ctx, s.dueNotifications(), onDelivered)
	if err == nil {
		err = s.retryRejected(ctx, onDelivered)
	}
	failure := err
	if rejected := s.rejections(); err == nil && len(rejected) > 0 {
		failure = fmt.Errorf("%w for alert %s", rejected[0].err, rejected[0].Kind)
	}
	if failure != nil {
		if s.Err() == nil && ctx.Err() == nil {
			s.log.Warn("alert delivery failed; retrying", slog.String("receiver", s.name), slog.Any("err", failure))
		}
		failure = fmt.Errorf("%s: %w", s.name, failure)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = failure
	return err == nil
}

// deliver posts a batch, and records its notifications as accepted or rejected. It splits a batch that the
// receiver rejects, so that neither the size of the batch nor one notification in it holds up the others. It
// returns an error only for a failure other than a rejection.
func (s *Sender) deliver(ctx context.Context, batch []health.Notification, onDelivered func([]string)) error {
	if len(batch) == 0 {
		return nil
	}
	err := s.post(ctx, batch)
	status, _ := errors.AsType[statusError](err)
	switch {
	case err == nil:
		ids := make([]string, len(batch))
		for i, n := range batch {
			ids[i] = n.ID
			s.accepted[n.ID] = time.Now()
			delete(s.rejected, n.ID)
		}
		if onDelivered != nil {
			onDelivered(ids)
		}
		return nil
	case !status.rejectsBody():
		return err
	case len(batch) == 1:
		s.rejected[batch[0].ID] = rejection{batch[0], time.Now(), err}
		return nil
	}
	if err := s.deliver(ctx, batch[:len(batch)/2], onDelivered); err != nil {
		return err
	}
	return s.deliver(ctx, batch[len(batch)/2:], onDelivered)
}

// retryRejected posts the rejected notifications one by one, until one is not accepted. It does nothing
// within maxBackoff of the latest rejection, so a receiver that rejects everything gets one retry per
// maxBackoff.
func (s *Sender) retryRejected(ctx context.Context, onDelivered func([]string)) error {
	rejected := s.rejections()
	if len(rejected) == 0 || time.Since(rejected[len(rejected)-1].at) < maxBackoff {
		return nil
	}
	for _, r := range rejected {
		err := s.deliver(ctx, []health.Notification{r.Notification}, onDelivered)
		if _, stillRejected := s.rejected[r.ID]; stillRejected {
			return err
		}
	}
	return nil
}

// rejections returns the rejected notifications, oldest rejection first.
func (s *Sender) rejections() []rejection {
	return slices.SortedFunc(maps.Values(s.rejected), func(a, b rejection) int { return a.at.Compare(b.at) })
}

// dueNotifications returns the notifications to send: those that were never accepted or are to be repeated, except
// rejected ones. It also rebuilds s.accepted and s.rejected without those that are no longer current.
func (s *Sender) dueNotifications() (batch []health.Notification) {
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	accepted, rejected := s.accepted, s.rejected
	s.accepted, s.rejected = map[string]time.Time{}, map[string]rejection{}
	for _, n := range current {
		at, wasAccepted := accepted[n.ID]
		if wasAccepted {
			s.accepted[n.ID] = at
		}
		if r, ok := rejected[n.ID]; ok {
			r.Notification = n
			s.rejected[n.ID] = r
			continue
		}
		resendDue := s.resendInterval > 0 && time.Since(at) >= s.resendInterval
		if !wasAccepted || resendDue {
			batch = append(batch, n)
		}
	}
	return batch
}

// statusError is an HTTP status other than 2xx.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("HTTP status %d", int(e)) }

// rejectsBody reports whether the receiver may accept another body, but not this one again.
func (e statusError) rejectsBody() bool {
	return e/100 == 4 && e != http.StatusRequestTimeout && e != http.StatusTooManyRequests
}

func (s *Sender) post(ctx context.Context, batch []health.Notification) error {
	body, err := json.Marshal(s.requestBody(batch))
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(body))
	if err != nil {
		return withoutURL(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "pawl")
	resp, err := s.client.Do(req)
	if err != nil {
		return withoutURL(err)
	}
	defer resp.Body.Close()
	io.CopyN(io.Discard, resp.Body, 4<<10) // lets the receiver finish its response
	if resp.StatusCode/100 != 2 {
		return statusError(resp.StatusCode)
	}
	return nil
}

func withoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}

// ParseURL parses the address of a receiver. The error does not repeat it.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("want an http:// or https:// URL")
	}
	return u, nil
}
