package azure

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// responseError is an error response of the store or of the source of tokens.
type responseError struct {
	status int
	code   string // may be empty
}

func (e responseError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("HTTP %d %s", e.status, e.code))
}

var (
	errBlobNotFound = responseError{http.StatusNotFound, "BlobNotFound"}
	errBeyondEnd    = responseError{http.StatusRequestedRangeNotSatisfiable, "InvalidRange"} // the blob ends at or before the offset
)

// credentialsError is a failure to get credentials that needs an operator.
type credentialsError struct{ error }

// classify turns the error of a request into one of package objstore.
func (c *client) classify(operation, key string, err error) error {
	object := fmt.Sprintf("azblob://%s/%s/%s%s", c.url.Account, c.url.Bucket, c.prefix, key)
	what := fmt.Sprintf("%s %s at %s: %v", operation, object, c.url.Endpoint, err)
	if _, ok := errors.AsType[credentialsError](err); ok {
		return fmt.Errorf("%w: %s", objstore.ErrDenied, what)
	}
	resp, _ := errors.AsType[responseError](err)
	switch resp.code {
	case "ContainerNotFound", "ContainerBeingDeleted":
		return fmt.Errorf("%w: %s has no container %s; create it, or correct the URL", objstore.ErrNoBucket, c.url.Endpoint, c.url.Bucket)
	case "InvalidHeaderValue":
		return fmt.Errorf("%w: %s; the endpoint must support version %s of the API", objstore.ErrDenied, what, apiVersion)
	case "BlobArchived", "BlobBeingRehydrated":
		if operation == "get" {
			return fmt.Errorf("%w: %s; rehydrate it, and remove the lifecycle rule that archives it", objstore.ErrArchived, object)
		}
		fallthrough
	// S3 reports a locked object as a denial too, on which the handling of write-once stores relies.
	case "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold", "LeaseIdMissing", "SnapshotsPresent", "ContainerDisabled":
		return fmt.Errorf("%w: %s", objstore.ErrDenied, what)
	}
	switch {
	case resp == errBlobNotFound && operation == "get":
		return fmt.Errorf("%w: %s", objstore.ErrNotFound, object)
	case resp.status == http.StatusUnauthorized, resp.status == http.StatusForbidden, resp.code == "InvalidAuthenticationInfo":
		return fmt.Errorf("%w: %s; check the credentials, their permissions and expiry, the account's firewall, and this machine's clock", objstore.ErrDenied, what)
	case resp.status == http.StatusTooManyRequests, resp.code == "ServerBusy":
		return fmt.Errorf("%w: %s", objstore.ErrThrottled, what)
	}
	return fmt.Errorf("%w: %s", objstore.ErrUnavailable, what)
}
