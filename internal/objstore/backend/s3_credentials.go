package backend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// credentialsTimeout bounds an attempt to get credentials. While the old ones are valid, it also separates two attempts.
const credentialsTimeout = 10 * time.Second

// credentialCache renews temporary credentials before they expire, and keeps them while that fails.
type credentialCache struct {
	mu      sync.Mutex
	keys    credentials.Value
	renewAt time.Time
}

func hasKeys(v credentials.Value) bool { return v.AccessKeyID != "" && v.SecretAccessKey != "" }

func (c *credentialCache) valid() bool {
	return hasKeys(c.keys) && (c.keys.Expiration.IsZero() || time.Now().Before(c.keys.Expiration))
}

func (c *credentialCache) get(retrieve func() (credentials.Value, error)) (keys credentials.Value, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.valid():
		keys, err = retrieve()
	case time.Now().Before(c.renewAt):
		return c.keys, nil
	default: // other requests use the old keys meanwhile
		c.renewAt = time.Now().Add(credentialsTimeout)
		c.mu.Unlock()
		keys, err = retrieve()
		c.mu.Lock()
	}
	switch {
	case err == nil && keys.Expiration.IsZero(): // they may still be replaced, as in a file
		c.keys, c.renewAt = keys, time.Now().Add(credentialsTimeout)
	case err == nil:
		c.keys, c.renewAt = keys, time.Now().Add(time.Until(keys.Expiration)/5*4)
	case c.valid():
	case hasKeys(c.keys) && errors.Is(err, errNoCredentials): // the source has worked before
		return keys, fmt.Errorf("the credentials have expired: %v", err)
	default:
		return keys, err
	}
	return c.keys, nil
}

// AWSKeys returns a source of the credentials that an S3 store would use, for requests to another service of AWS.
func AWSKeys() func(context.Context) (id, secret, sessionToken string, err error) {
	cache := new(credentialCache)
	return func(ctx context.Context) (string, string, string, error) {
		keys, err := cache.get(func() (credentials.Value, error) {
			ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
			defer cancel()
			return retrieveCredentials(&credentials.CredContext{Client: http.DefaultClient, Context: ctx})
		})
		if errors.Is(err, errNoCredentials) {
			err = fmt.Errorf("AWS: %w; %s", err, credentialsAdvice)
		}
		return keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, err
	}
}

const credentialsAdvice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, write ~/.aws/credentials, or assign a role"

// currentCredentials returns the credentials for a request. The failure of their source is an outage, but the lack of
// one needs an operator.
func (s s3Store) currentCredentials() (credentials.Value, error) {
	keys, err := s.credentials.get(func() (credentials.Value, error) {
		ctx, cancel := context.WithTimeout(s.ctx, credentialsTimeout)
		defer cancel()
		return retrieveCredentials(&credentials.CredContext{Client: &http.Client{Transport: s.transport}, Context: ctx})
	})
	switch {
	case s.ctx.Err() != nil:
		return keys, fmt.Errorf("%w: %v", objstore.ErrUnavailable, s.ctx.Err())
	case errors.Is(err, errNoCredentials):
		return keys, fmt.Errorf("%w: bucket %s: %v; %s", objstore.ErrDenied, s.bucket, err, credentialsAdvice)
	case err != nil:
		return keys, fmt.Errorf("%w: bucket %s: %v", objstore.ErrUnavailable, s.bucket, err)
	}
	return keys, nil
}
