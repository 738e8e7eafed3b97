package backend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// serveRole returns a client of a store that accepts deletions, and of a container agent that fails while down is set.
func serveRole(t *testing.T, down *atomic.Bool) *Client {
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/role")
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/role":
			w.WriteHeader(http.StatusNoContent)
		case down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			fmt.Fprintf(w, `{"AccessKeyId": "SECRET-id", "SecretAccessKey": "SECRET-key", "Expiration": %q}`, time.Now().Add(time.Hour).Format(time.RFC3339))
		}
	})
}

func TestFailedRenewalOfCredentials(t *testing.T) {
	isolateCredentials(t)
	var down atomic.Bool
	client := serveRole(t, &down)
	store, cache := client.Store(t.Context()), &client.Driver.(*s3Client).credentials
	for range 2 { // at the start, and after the keys have expired
		down.Store(true)
		if err := store.Delete("a"); !objstore.Retriable(err) || !strings.Contains(err.Error(), "container's role: 503") {
			t.Errorf("without valid keys: %v", err)
		}
		for _, isDown := range []bool{false, true} {
			down.Store(isDown)
			cache.renewAt = time.Time{}
			if err := store.Delete("a"); err != nil {
				t.Errorf("agent down %v: %v", isDown, err)
			}
		}
		cache.keys.Expiration = time.Now().Add(-time.Second)
	}
}

func TestProfileDoesNotFallThroughToAnotherRole(t *testing.T) {
	for setting, want := range map[string]error{"role_arn": objstore.ErrDenied, "credential_process": objstore.ErrUnavailable} {
		isolateCredentials(t)
		t.Setenv("AWS_PROFILE", "backup")
		os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte("[profile backup]\n"+setting+"=false\n"), 0o600)
		if err := serveRole(t, new(atomic.Bool)).Store(t.Context()).Delete("a"); !errors.Is(err, want) || !strings.Contains(err.Error(), setting) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

func TestUnknownProfileDoesNotFallThroughToARole(t *testing.T) {
	for profile, want := range map[string]error{"backup": nil, "mistyped": objstore.ErrDenied} {
		isolateCredentials(t)
		t.Setenv("AWS_PROFILE", profile)
		os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte("[profile backup]\n"), 0o600)
		if err := serveRole(t, new(atomic.Bool)).Store(t.Context()).Delete("a"); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", profile, err, want)
		}
	}
}

func TestCredentialProcess(t *testing.T) {
	file, program := isolateCredentials(t), t.TempDir()+"/print keys"
	os.WriteFile(file, []byte("[default]\ncredential_process=\""+program+"\" --json"), 0o600)
	client := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	request := func(ctx context.Context, script string) error {
		os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o700)
		return client.Store(ctx).Delete("a")
	}
	if err := request(t.Context(), "echo SECRET"); !objstore.Retriable(err) || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("invalid output: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := request(ctx, "exec sleep 3600"); !objstore.Retriable(err) {
		t.Errorf("hung process: %v", err)
	}
	began := time.Now()
	err := request(t.Context(), `echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "b"}'`)
	if renewAt := client.Driver.(*s3Client).credentials.renewAt; err != nil || renewAt.Sub(began) < credentialsTimeout {
		t.Errorf("keys without an expiry: %v, renewed at %v", err, renewAt)
	}
}
