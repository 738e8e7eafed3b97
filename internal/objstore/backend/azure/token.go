package azure

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
)

// tokenTimeout bounds an attempt to get a token. It leaves time for the request before transfer.StallTimeout.
const tokenTimeout = 10 * time.Second

// tokenSource gets the access tokens of an identity. It replaces the SDK's errors, which quote whole responses and
// so may have a token.
type tokenSource struct {
	name       string
	credential azcore.TokenCredential
	file       string // with the Kubernetes token of a workload identity, or empty
}

// newTokenSource makes no request. kind is the value of AZURE_TOKEN_CREDENTIALS.
func newTokenSource(kind string, transport http.RoundTripper) (s tokenSource, err error) {
	options := azcore.ClientOptions{Transport: tokenTransport{transport}, Retry: policy.RetryOptions{MaxRetries: -1}}
	clientID := os.Getenv("AZURE_CLIENT_ID")
	switch strings.ToLower(kind) {
	case "workloadidentitycredential":
		s.name, s.file = "the workload identity", os.Getenv("AZURE_FEDERATED_TOKEN_FILE")
		if clientID == "" || s.file == "" || os.Getenv("AZURE_TENANT_ID") == "" {
			return s, errors.New("a workload identity needs AZURE_CLIENT_ID, AZURE_TENANT_ID and AZURE_FEDERATED_TOKEN_FILE; " +
				"in AKS, give the pod the label azure.workload.identity/use=true and an annotated service account")
		}
		// Discovery would contact the public cloud, whatever AZURE_AUTHORITY_HOST names.
		s.credential, err = azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	case "managedidentitycredential":
		managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
		if clientID != "" {
			managed.ID = azidentity.ClientID(clientID)
		}
		s.name = "the managed identity"
		s.credential, err = azidentity.NewManagedIdentityCredential(managed)
	default:
		err = errors.New("AZURE_TOKEN_CREDENTIALS must be WorkloadIdentityCredential or ManagedIdentityCredential")
	}
	return s, err
}

// GetToken implements azcore.TokenCredential. A rejection needs an operator, and any other failure is an outage.
func (s tokenSource) GetToken(ctx context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	if s.file != "" {
		if _, err := os.ReadFile(s.file); err != nil {
			return azcore.AccessToken{}, credentialsError{fmt.Errorf("AZURE_FEDERATED_TOKEN_FILE: %w", err)}
		}
	}
	cause := errors.New("the response has none")
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, causeKey{}, &cause), tokenTimeout)
	defer cancel()
	token, err := s.credential.GetToken(ctx, options)
	if err == nil {
		return token, nil
	}
	err = fmt.Errorf("cannot get a token for %s: %v", s.name, cause)
	// The metadata service responds with 404 and 410 while it is being updated.
	if resp, _ := errors.AsType[responseError](cause); resp.status == http.StatusBadRequest || resp.status == http.StatusUnauthorized || resp.status == http.StatusForbidden {
		err = credentialsError{fmt.Errorf("%w; check AZURE_CLIENT_ID, and that the identity is assigned to this machine or service account", err)}
	}
	return azcore.AccessToken{}, err
}

// causeKey is the context key of the *error in which tokenTransport stores a failure.
type causeKey struct{}

// entraCode matches an error code of Microsoft Entra ID.
var entraCode = regexp.MustCompile(`AADSTS[0-9]{1,10}`)

// tokenTransport carries the SDK's requests for tokens. It follows no redirect.
type tokenTransport struct{ base http.RoundTripper }

// Do implements policy.Transporter.
func (t tokenTransport) Do(req *http.Request) (*http.Response, error) {
	cause := req.Context().Value(causeKey{}).(*error)
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		*cause = fmt.Errorf("%s: %v", req.URL.Host, err)
	} else if resp.StatusCode != http.StatusOK {
		body, _ := runtime.Payload(resp)
		*cause = fmt.Errorf("%s: %w", req.URL.Host, responseError{resp.StatusCode, string(entraCode.Find(body))})
	}
	return resp, err
}
