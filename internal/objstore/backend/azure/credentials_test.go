package azure

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

func TestInvalidCredentialsMakeNoRequest(t *testing.T) {
	m := startMock(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("request for %s", r.URL) })
	const workload = "AZURE_TOKEN_CREDENTIALS=WorkloadIdentityCredential"
	for variables, want := range map[string]string{
		"": "exactly one",
		"AZURE_STORAGE_KEY=SECRET00 AZURE_STORAGE_SAS_TOKEN=" + testSAS: "exactly one",
		"AZURE_STORAGE_KEY=SECRET!":                                     "not an account key",
		"AZURE_STORAGE_SAS_TOKEN=SECRET":                                "not a SAS token",
		"AZURE_STORAGE_SAS_TOKEN=" + m.URL + "/logs?" + testSAS:         "not a SAS token",
		"AZURE_TOKEN_CREDENTIALS=SECRET":                                "must be WorkloadIdentityCredential or",
		workload:                                                        "azure.workload.identity/use",
		workload + " AZURE_CLIENT_ID=a AZURE_TENANT_ID=b AZURE_FEDERATED_TOKEN_FILE=absent AZURE_AUTHORITY_HOST=" + m.URL: "absent: no such file",
	} {
		setEnv(t, strings.Fields(variables)...)
		for _, err := range requestAll(m.open(t)) {
			expect(t, variables, err, objstore.ErrDenied, want)
		}
	}
	setEnv(t, workload)
	m.URL = strings.Replace(m.URL, "https", "http", 1)
	expect(t, "http", m.open(t).Delete("a"), objstore.ErrDenied, "needs an https endpoint")
}

// issuer is a mock of a source of tokens, and of a store that accepts deletions with the newest token.
type issuer struct {
	mock
	issued  atomic.Int32
	failure atomic.Int32 // the status of a response without a token, or 0
}

// startIssuer selects a kind of identity, whose tokens last an hour.
func startIssuer(t *testing.T, kind string) *issuer {
	i, clientID := new(issuer), rand.Text() // the SDK caches the tokens of a managed identity in a global
	i.mock = startMock(t, func(w http.ResponseWriter, r *http.Request) {
		proof := r.FormValue("client_assertion") + r.Header.Get("X-Identity-Header")
		switch {
		case r.Method == http.MethodDelete:
			if got, want := r.Header.Get("Authorization"), fmt.Sprint("Bearer SECRET-", i.issued.Load()); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			w.Header().Set("x-ms-request-id", "1")
			w.WriteHeader(http.StatusAccepted)
		case strings.HasSuffix(r.URL.Path, "openid-configuration"):
			fmt.Fprintf(w, `{"issuer": "%[1]s/v2.0", "authorization_endpoint": "%[1]s/authorize", "token_endpoint": "%[1]s/token"}`, "https://"+r.Host+"/tenant")
		case proof != "SECRET-proof" || r.FormValue("client_id") != clientID || !strings.Contains(r.FormValue("scope")+r.FormValue("resource"), "storage.azure.com"):
			t.Errorf("request for a token: %s %v", r.URL, r.Form)
		case i.failure.Load() != 0:
			w.WriteHeader(int(i.failure.Load()))
			fmt.Fprint(w, "AADSTS700213: SECRET-proof")
		default:
			fmt.Fprintf(w, `{"access_token": "SECRET-%d", "expires_in": 3600, "token_type": "Bearer"}`, i.issued.Add(1))
		}
	})
	file := filepath.Join(t.TempDir(), "token")
	os.WriteFile(file, []byte("SECRET-proof"), 0o600)
	setEnv(t, "AZURE_TOKEN_CREDENTIALS="+kind, "AZURE_CLIENT_ID="+clientID,
		"AZURE_AUTHORITY_HOST="+i.URL, "AZURE_TENANT_ID=tenant", "AZURE_FEDERATED_TOKEN_FILE="+file,
		"IDENTITY_ENDPOINT="+i.URL+"/token", "IDENTITY_HEADER=SECRET-proof") // as in Container Apps, instead of the metadata service
	return i
}

var identities = []string{"WorkloadIdentityCredential", "ManagedIdentityCredential"}

func TestTokenRenewal(t *testing.T) {
	for _, kind := range identities {
		i := startIssuer(t, kind)
		synctest.Test(t, func(t *testing.T) {
			s := i.open(t)
			for _, step := range []struct {
				name            string
				after           time.Duration
				failure, issued int32
				want            error
			}{
				{"first", 0, 0, 1, nil},
				{"cached", 10 * time.Minute, 0, 1, nil},
				{"renewed before it expires", 47 * time.Minute, 0, 2, nil},
				{"kept while the renewal fails", 57 * time.Minute, 503, 2, nil},
				{"expired", 4 * time.Minute, 503, 2, objstore.ErrUnavailable},
				{"recovered", 0, 0, 3, nil},
			} {
				time.Sleep(step.after)
				i.failure.Store(step.failure)
				expect(t, kind+" "+step.name, s.Delete("a"), step.want, "HTTP 503")
				if got := i.issued.Load(); got != step.issued {
					t.Errorf("%s %s: %d tokens, want %d", kind, step.name, got, step.issued)
				}
			}
		})
	}
}

func TestTokenErrors(t *testing.T) {
	for _, kind := range identities {
		i := startIssuer(t, kind)
		s := i.open(t)
		for status, want := range map[int32]error{400: objstore.ErrDenied, 401: objstore.ErrDenied, 404: objstore.ErrUnavailable, 429: objstore.ErrUnavailable} {
			i.failure.Store(status)
			for _, err := range requestAll(s) {
				expect(t, kind, err, want, fmt.Sprintf("HTTP %d AADSTS700213", status))
			}
		}
		i.failure.Store(http.StatusOK)
		expect(t, kind, s.Delete("a"), objstore.ErrUnavailable, "the response has none")
	}
}
