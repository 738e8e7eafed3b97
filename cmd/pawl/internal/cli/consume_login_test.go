package cli

import (
	"context"
	"crypto/x509"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/pawlbroker/pawl/broker/server/security"
)

func TestConsumeEndsOnceItsLoginHasExpired(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "p"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var expired atomic.Bool
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		switch req := req.(type) {
		case *kmsg.FetchRequest:
			expired.Store(true)
		case *kmsg.SASLAuthenticateRequest:
			return &kmsg.SASLAuthenticateResponse{Version: req.Version, ErrorCode: kerr.SaslAuthenticationFailed.Code}, nil, expired.Load()
		case *kmsg.ApiVersionsRequest, *kmsg.SASLHandshakeRequest:
			return nil, nil, false
		}
		return nil, io.EOF, expired.Load()
	})
	ctx, cancel := context.WithTimeout(t.Context(), 4*defaultTimeout)
	defer cancel()
	var stderr strings.Builder
	app := New(nil, io.Discard, &stderr, func(string) string { return "" })
	const line = "consume t -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=u -X sasl.password=p -b "
	if code := app.Execute(ctx, app.Root(), strings.Fields(line+c.ListenAddrs()[0])); code != ExitFailure {
		t.Errorf("exit %d, want a failure", code)
	}
	if ctx.Err() != nil {
		t.Error("the command ran until it was interrupted")
	}
	if strings.Count(stderr.String(), "SASL_AUTHENTICATION_FAILED") != 2 {
		t.Errorf("want one warning and one error, got %q", &stderr)
	}
}

// The client reports lasting failures of Metadata through its polls, but goes on retrying.
func TestConsumeOutlivesABriefRejectionOfItsLogin(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "p"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("record")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var fetched bool
	rejectionsLeft := 12
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		fetched = fetched || req.Key() == kmsg.Fetch.Int16()
		expired := fetched && rejectionsLeft > 0
		switch req := req.(type) {
		case *kmsg.SASLAuthenticateRequest:
			if expired {
				rejectionsLeft--
			}
			return &kmsg.SASLAuthenticateResponse{Version: req.Version, ErrorCode: kerr.SaslAuthenticationFailed.Code}, nil, expired
		case *kmsg.ApiVersionsRequest, *kmsg.SASLHandshakeRequest:
			return nil, nil, false
		}
		return nil, io.EOF, expired
	})
	var stdout, stderr strings.Builder
	app := New(nil, &stdout, &stderr, func(string) string { return "" })
	const line = "consume t -n 1 --timeout 2m -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=u -X sasl.password=p -b "
	if code := app.Execute(t.Context(), app.Root(), strings.Fields(line+c.ListenAddrs()[0])); code != 0 {
		t.Fatalf("exit %d: %s", code, &stderr)
	}
	if stdout.String() != "record\n" {
		t.Errorf("printed %q", &stdout)
	}
	if strings.Count(stderr.String(), "warning: ") != 1 {
		t.Errorf("want one warning, got %q", &stderr)
	}
}

func TestConsumeWarnsOnceOfAFailedRequest(t *testing.T) {
	var stderr strings.Builder
	p := &printer{session: &groupSession{}, logins: &loginHook{warnings: &stderr}}
	for range 2 {
		if _, err := p.print(t.Context(), kgo.NewErrFetch(x509.UnknownAuthorityError{})); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Count(stderr.String(), "unknown authority") != 1 {
		t.Errorf("got %q", &stderr)
	}
}

func TestRestartOrFetchOutweighsARejectedLogin(t *testing.T) {
	var broker kgo.BrokerMetadata
	for name, event := range map[string]func(*loginHook){
		"restart": func(h *loginHook) { h.OnBrokerConnect(broker, 0, nil, io.EOF) },
		"fetch":   func(h *loginHook) { h.OnBrokerRead(broker, kmsg.Fetch.Int16(), 0, 0, 0, nil) },
	} {
		synctest.Test(t, func(t *testing.T) {
			h := &loginHook{
				warnings: io.Discard, timeout: defaultTimeout, rejectedSince: map[int32]time.Time{},
				stop: func(error) { t.Errorf("stopped despite a %s", name) },
			}
			for range 2 {
				h.OnBrokerConnect(broker, 0, nil, kerr.SaslAuthenticationFailed)
				if h.err() == nil {
					t.Error("the rejection is not reported")
				}
				time.Sleep(time.Hour)
				event(h)
			}
			if err := h.err(); err != nil {
				t.Errorf("after a %s: %v", name, err)
			}
		})
	}
}

func TestConsumeWarnsOnceOfAFailingProvider(t *testing.T) {
	var stderr strings.Builder
	h := &loginHook{warnings: &stderr, stop: func(err error) { t.Errorf("stopped by %v", err) }}
	for range 2 {
		h.OnBrokerConnect(kgo.BrokerMetadata{}, 0, nil, security.ErrTokenEndpoint)
	}
	if strings.Count(stderr.String(), "warning: cannot get a new token") != 1 {
		t.Errorf("got %q", &stderr)
	}
}
