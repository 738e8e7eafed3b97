package notify

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

var discard = slog.New(slog.DiscardHandler)

func receiver(t *testing.T, handler http.HandlerFunc) *url.URL {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	u, err := ParseURL(strings.Replace(server.URL, "//", "//user:secret@", 1) + "/secret")
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func outbox(id string) *health.Output {
	list := []health.Notification{{ID: id, Alert: health.Alert{State: health.Firing, Problem: health.Problem{Resource: health.Resource{Group: "<!channel>"}}}}}
	return &health.Output{Undelivered: list, Announced: list}
}

func TestWebhookRetriesUntilAcceptedAndThenStops(t *testing.T) {
	var requests atomic.Int32
	u := receiver(t, func(w http.ResponseWriter, r *http.Request) {
		var body webhookBody
		err := json.NewDecoder(r.Body).Decode(&body)
		if _, password, _ := r.BasicAuth(); err != nil || password != "secret" || strings.Contains(body.Text, "<") || body.Alerts[0].Group != "<!channel>" {
			t.Errorf("%+v, %v", body, err)
		}
		switch requests.Add(1) {
		case 1:
			w.WriteHeader(http.StatusInternalServerError)
		case 2:
			http.Redirect(w, r, "/login", http.StatusFound)
		}
	})
	s := Webhook(u, "c", 1, discard)
	s.Update(outbox("a"))
	ctx, cancel := context.WithCancel(t.Context())
	var delivered []string
	s.Run(ctx, func(ids []string) { delivered = ids; cancel() })
	s.Update(outbox("a"))
	if !s.attempt(t.Context(), nil) || requests.Load() != 3 || !slices.Equal(delivered, []string{"a"}) || s.Err() != nil {
		t.Errorf("%d requests, delivered %v, %v", requests.Load(), delivered, s.Err())
	}
}

func TestWebhookTextMentionsNobody(t *testing.T) {
	const group = "@channel @ana <!here> [click](https://example.com)"
	var n health.Notification
	n.Group, n.Text = group, "topic "+group
	body := Webhook(new(url.URL), "c", 1, discard).requestBody([]health.Notification{n}).(webhookBody)
	for _, markup := range []string{"@channel", "@ana", "<", "]("} {
		if strings.Contains(body.Text, markup) {
			t.Errorf("%q has %q", body.Text, markup)
		}
	}
	if body.Alerts[0].Group != group {
		t.Errorf("the alert's group has become %q", body.Alerts[0].Group)
	}
}

// backlog returns count notifications with the ids "0", "1" and so on.
func backlog(count int) *health.Output {
	var out health.Output
	for i := range count {
		out.Undelivered = append(out.Undelivered, outbox(strconv.Itoa(i)).Undelivered...)
	}
	return &out
}

func TestSizeLimitBlocksOnlyAnAlertThatExceedsIt(t *testing.T) {
	const limit = 2000
	u := receiver(t, func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > limit {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
	})
	s, out, delivered := Webhook(u, "c", 1, discard), backlog(50), 0
	out.Undelivered[0].Kind, out.Undelivered[0].Text = health.ConsumerLag, strings.Repeat("x", limit)
	for _, count := range []int{40, 50} {
		s.Update(&health.Output{Undelivered: out.Undelivered[:count]})
		done := s.attempt(t.Context(), func(ids []string) { delivered += len(ids) })
		if err := s.Err(); !done || delivered != count-1 || err == nil || !strings.HasSuffix(err.Error(), "HTTP status 413 for alert consumer-lag") {
			t.Fatalf("%d of %d delivered: %v", delivered, count, err)
		}
	}
	if s.Update(&health.Output{}); !s.attempt(t.Context(), nil) || s.Err() != nil {
		t.Errorf("the error outlasts the alert: %v", s.Err())
	}
}

func TestRejectedAlertsAreRetriedSlowly(t *testing.T) {
	var requests, status atomic.Int32
	u := receiver(t, func(w http.ResponseWriter, _ *http.Request) { requests.Add(1); w.WriteHeader(int(status.Load())) })
	s, delivered := Webhook(u, "c", 1, discard), 0
	s.Update(backlog(4))
	for i, step := range []struct {
		elapsed                     time.Duration
		status, requests, delivered int
	}{
		{0, http.StatusTooManyRequests, 1, 0}, // splitting would not help
		{0, http.StatusUnauthorized, 7, 0},
		{0, http.StatusUnauthorized, 0, 0},
		{maxBackoff, http.StatusUnauthorized, 1, 0},
		{0, http.StatusOK, 0, 0},
		{maxBackoff, http.StatusOK, 4, 4},
	} {
		for id, r := range s.rejected {
			r.at = r.at.Add(-step.elapsed)
			s.rejected[id] = r
		}
		status.Store(int32(step.status))
		s.attempt(t.Context(), func(ids []string) { delivered += len(ids) })
		if got := int(requests.Swap(0)); got != step.requests || delivered != step.delivered || (s.Err() == nil) != (delivered == 4) {
			t.Fatalf("step %d: %d requests, %d delivered, %v", i, got, delivered, s.Err())
		}
	}
}

func TestHungReceiverBlocksNeitherUpdatesNorShutdown(t *testing.T) {
	entered := make(chan struct{}, 100)
	u := receiver(t, func(http.ResponseWriter, *http.Request) { entered <- struct{}{}; <-t.Context().Done() })
	s := Webhook(u, "c", 1, discard)
	s.client.Timeout = 0 // a blocked call hangs the test
	s.Update(outbox("a"))
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-entered
		for range 1000 {
			s.Update(outbox("b"))
		}
		cancel()
	}()
	s.Run(ctx, func([]string) { t.Error("delivered") })
	if len(s.dueNotifications()) != 1 || len(entered) != 0 {
		t.Errorf("%d queued, %d more requests", len(s.dueNotifications()), len(entered))
	}
}

func TestErrorsOmitSecrets(t *testing.T) {
	u := receiver(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	s := Webhook(u, "c", 1, discard)
	if s.Update(outbox("a")); s.attempt(t.Context(), nil) || strings.Contains(s.Err().Error(), "secret") {
		t.Errorf("%v", s.Err())
	}
	for _, text := range []string{"secret", "file:///secret", "http:///secret", "http://secret:x"} {
		if _, err := ParseURL(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAlertmanagerIsRefreshed(t *testing.T) {
	u := receiver(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/secret/api/v2/alerts" {
			t.Errorf("path %s", r.URL.Path)
		}
	})
	s := Alertmanager(u, "c", discard)
	if s.Update(outbox("a")); !s.attempt(t.Context(), nil) || len(s.dueNotifications()) != 0 {
		t.Fatalf("%v, %v", s.Err(), s.dueNotifications())
	}
	if s.accepted["a"] = time.Now().Add(-alertmanagerResendInterval); len(s.dueNotifications()) != 1 {
		t.Error("the alert is not refreshed")
	}
}
