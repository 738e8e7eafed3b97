package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// isolateCredentials hides the machine's sources of credentials, and returns the path of the credentials file.
func isolateCredentials(t *testing.T) string {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	dir := t.TempDir()
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return filepath.Join(dir, "credentials")
}

func useStaticKeys(t *testing.T) {
	isolateCredentials(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "SECRET-id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "SECRET-key")
	t.Setenv("AWS_SESSION_TOKEN", "SECRET-token")
}

// serve returns a client of a server on loopback.
func serve(t *testing.T, handler http.HandlerFunc) *Client {
	return serveAt(t, objstore.URL{Bucket: "logs", Prefix: "east", Endpoint: "http://127.0.0.1", Region: "us-east-1"}, handler)
}

// serveAt returns a client whose every connection, also for credentials and whatever its host, goes to a server on loopback.
func serveAt(t *testing.T, u objstore.URL, handler http.HandlerFunc) *Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	client, err := Open(u)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", server.Listener.Addr().String())
	}
	client.Driver.(*s3Client).transport = &http.Transport{DialContext: dial, DialTLSContext: dial, DisableCompression: true}
	return client
}

// requestAll returns the error of each kind of request.
func requestAll(s objstore.Store) map[string]error {
	_, getErr := s.Get("a", 0, 1)
	_, listErr := s.List("", "")
	return map[string]error{"get": getErr, "list": listErr, "put": objstore.PutBytes(s, "a", []byte("x")), "delete": s.Delete("a")}
}

func TestGatewayResponsesAreAnOutage(t *testing.T) {
	useStaticKeys(t)
	const page = "<html><body>Back soon</body></html>"
	for _, tc := range []struct {
		status     int
		etag, body string
	}{{200, "", page}, {200, `"1"`, page}, {200, "", ""}, {404, "", page}, {404, "", "no route"}, {404, "", ""}, {403, "", page}, {416, "", page}} {
		client := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
			w.Header().Set("ETag", tc.etag)
			w.WriteHeader(tc.status)
			io.WriteString(w, tc.body)
		})
		for operation, err := range requestAll(client.Store(t.Context())) {
			if !errors.Is(err, objstore.ErrUnavailable) {
				t.Errorf("%s with the response %v: %v", operation, tc, err)
			}
		}
	}
}

func TestAWSHosts(t *testing.T) {
	useStaticKeys(t)
	for _, tc := range []struct{ endpoint, region, want string }{
		{"", "eu-west-1", "logs.s3.eu-west-1.amazonaws.com"},
		{"", "xx-new-1", "logs.s3.xx-new-1.amazonaws.com"},
		{"https://s3.eu-west-1.amazonaws.com", "", "logs.s3.eu-west-1.amazonaws.com"},
		{"https://s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1", "logs.s3.dualstack.eu-west-1.amazonaws.com"},
	} {
		client := serveAt(t, objstore.URL{Bucket: "logs", Endpoint: tc.endpoint, Region: tc.region}, func(w http.ResponseWriter, r *http.Request) {
			if r.Host != tc.want {
				t.Errorf("%v: the request is for %s", tc, r.Host)
			}
			w.WriteHeader(http.StatusBadGateway)
		})
		if err := client.Store(t.Context()).Delete("a"); !strings.Contains(fmt.Sprint(err), tc.want+": HTTP 502") {
			t.Errorf("%v: %v", tc, err)
		}
	}
}

func TestErrorResponses(t *testing.T) {
	useStaticKeys(t)
	for _, tc := range []struct {
		status       int
		code, region string
		want         error
		text         string
	}{
		{404, "NoSuchKey", "", objstore.ErrNotFound, "s3://logs/east/a"},
		{404, "NoSuchBucket", "", objstore.ErrNoBucket, "no bucket logs"},
		{301, "PermanentRedirect", "eu-west-1", objstore.ErrNoBucket, "add region=eu-west-1"},
		{403, "InvalidAccessKeyId", "", objstore.ErrDenied, "InvalidAccessKeyId"},
		{403, "InvalidObjectState", "", objstore.ErrArchived, "s3://logs/east/a"},
		{403, "RequestTimeTooSkewed", "", objstore.ErrDenied, "clock"},
		{409, "ObjectLockedByBucketPolicy", "", objstore.ErrDenied, "ObjectLocked"},
		{400, "ExpiredToken", "", objstore.ErrDenied, "ExpiredToken"},
		{503, "SlowDown", "", objstore.ErrThrottled, "HTTP 503"},
		{429, "", "", objstore.ErrThrottled, "HTTP 429"},
		{500, "InternalError", "", objstore.ErrUnavailable, "get s3://logs/east/a"},
		{502, "", "", objstore.ErrUnavailable, "HTTP 502"},
	} {
		var requests atomic.Int32
		client := serve(t, func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			w.WriteHeader(tc.status)
			if tc.code == "" {
				fmt.Fprint(w, r.Header)
			} else {
				fmt.Fprintf(w, "<Error><Code>%s</Code><Region>%s</Region><Message>%v</Message></Error>", tc.code, tc.region, r.Header)
			}
		})
		_, err := client.Store(t.Context()).Get("a", 0, 1)
		if !errors.Is(err, tc.want) || !strings.Contains(err.Error(), tc.text) || strings.Contains(err.Error(), "SECRET") || requests.Load() != 1 {
			t.Errorf("%d %s: %d requests, error %v", tc.status, tc.code, requests.Load(), err)
		}
	}
}

func TestBadResponsesToGet(t *testing.T) {
	useStaticKeys(t)
	for name, tc := range map[string]struct{ contentRange, body string }{
		"truncated body": {"bytes 2-5/10", "23"},
		"ignored range":  {"", "0123"},
		"other range":    {"bytes 0-3/10", "0123"},
		"short range":    {"bytes 2-3/10", "2345"},
	} {
		client := serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
			w.Header().Set("ETag", `"1"`)
			w.Header().Set("Content-Length", "4")
			w.Header().Set("Content-Range", tc.contentRange)
			io.WriteString(w, tc.body)
		})
		if data, err := client.Store(t.Context()).Get("a", 2, 4); data != nil || !errors.Is(err, objstore.ErrUnavailable) {
			t.Errorf("%s: got %q, %v", name, data, err)
		}
	}
}

func TestPutIsOneRequestWithMD5(t *testing.T) {
	useStaticKeys(t)
	requests := make(chan string, 2)
	client := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"1"`)
		body, _ := io.ReadAll(r.Body)
		requests <- fmt.Sprint(r.Method, " ", r.URL, " ", r.Header.Get("Content-MD5"), " ", string(body))
	})
	if err := objstore.PutBytes(client.Store(t.Context()), "a", []byte("abc")); err != nil {
		t.Fatal(err)
	}
	if got, want := <-requests, "PUT /logs/east/a kAFQmDzST7DWlj99KOF/cg== abc"; got != want || len(requests) > 0 {
		t.Errorf("got %q and %d more requests, want %q", got, len(requests), want)
	}
}

func TestHungServer(t *testing.T) {
	useStaticKeys(t)
	arrived := make(chan struct{}, 10)
	client := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-arrived
		cancel()
	}()
	if _, err := client.Store(ctx).List("", ""); !errors.Is(err, objstore.ErrUnavailable) || !strings.Contains(err.Error(), "canceled") {
		t.Errorf("cancelled listing: %v", err)
	}
	client.Driver.(*s3Client).stallTimeout = 10 * time.Millisecond
	if err := objstore.PutBytes(client.Store(t.Context()), "a", []byte("x")); !errors.Is(err, objstore.ErrUnavailable) || !strings.Contains(err.Error(), "no progress") {
		t.Errorf("stalled put: %v", err)
	}
}

func TestCredentialsFile(t *testing.T) {
	file := isolateCredentials(t)
	store := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), "Credential=SECRET-id/") {
			w.WriteHeader(http.StatusNoContent)
		} else {
			t.Error("a request lacks the credentials")
		}
	}).Store(t.Context())
	// The file is corrected while the client is in use.
	for _, content := range []string{"", "SECRET-id", "[default]\naws_access_key_id=SECRET-id\n"} {
		os.WriteFile(file, []byte(content), 0o600)
		if err := store.Delete("a"); !errors.Is(err, objstore.ErrDenied) || !strings.Contains(err.Error(), "no credentials") || strings.Contains(err.Error(), "SECRET-id") {
			t.Errorf("file %q: %v", content, err)
		}
	}
	os.WriteFile(file, []byte("[default]\naws_access_key_id=SECRET-id\naws_secret_access_key=SECRET-key\n"), 0o600)
	if err := store.Delete("a"); err != nil {
		t.Error(err)
	}
}
