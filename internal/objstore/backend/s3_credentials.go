package backend

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// credentialProviders returns the sources of credentials, in the order of AWS's tools: environment variables, the
// shared files, and then the role of a web identity, a container or an instance.
func credentialProviders() []credentials.Provider {
	providers := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	// credentials.IAM asks the instance metadata service unless one of these names another source.
	hasRole := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" ||
		os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" ||
		os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != ""
	if hasRole || !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		providers = append(providers, &credentials.IAM{})
	}
	return providers
}

// credentialsTimeout bounds the requests for temporary credentials.
const credentialsTimeout = 10 * time.Second

// currentCredentials returns the cached credentials, or new ones if they have expired. It drops the errors of the
// providers, which may quote a line of a credentials file.
func (s s3Store) currentCredentials() (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(s.ctx, credentialsTimeout)
	defer cancel()
	keys, err := s.credentials.GetWithContext(&credentials.CredContext{Client: &http.Client{Transport: s.transport}, Context: ctx})
	switch {
	case s.ctx.Err() != nil:
		return credentials.Value{}, fmt.Errorf("%w: %v", objstore.ErrUnavailable, s.ctx.Err())
	case err != nil || keys.AccessKeyID == "" || keys.SecretAccessKey == "":
		return credentials.Value{}, fmt.Errorf("%w: no credentials for bucket %s; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, write ~/.aws/credentials, or assign a role",
			objstore.ErrDenied, s.bucket)
	}
	return keys, nil
}
