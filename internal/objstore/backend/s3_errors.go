package backend

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/minio/minio-go/v7"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// plainWord matches the parts of an error response that a message may quote. The rest may repeat the request's
// headers, with the access key and the session token.
var plainWord = regexp.MustCompile(`^[A-Za-z0-9.-]{1,64}$`)

// classify turns the error of a request to host into one of package objstore.
func (c *s3Client) classify(operation, key, host string, err error) error {
	object := fmt.Sprintf("s3://%s/%s%s", c.bucket, c.prefix, key)
	var resp minio.ErrorResponse
	if !errors.As(err, &resp) {
		if urlErr, ok := errors.AsType[*url.Error](err); ok {
			err = urlErr.Err
		}
		return fmt.Errorf("%w: %s %s at %s: %v", objstore.ErrUnavailable, operation, object, host, err)
	}

	what := fmt.Sprintf("%s %s at %s: HTTP %d", operation, object, host, resp.StatusCode)
	if plainWord.MatchString(resp.Code) {
		what += " " + resp.Code
	}
	switch {
	case resp.Code == "NoSuchBucket":
		return fmt.Errorf("%w: %s has no bucket %s; create it, or correct the URL", objstore.ErrNoBucket, host, c.bucket)
	case resp.Code == "NoSuchKey" && (operation == "get" || operation == "delete"):
		return fmt.Errorf("%w: %s", objstore.ErrNotFound, object)
	case resp.Code == "InvalidObjectState" && operation == "get":
		return fmt.Errorf("%w: %s; restore it in the store, and remove the lifecycle rule that archives it", objstore.ErrArchived, object)
	case resp.Region != c.region && plainWord.MatchString(resp.Region) && (resp.StatusCode/100 == 3 || resp.Code == "AuthorizationHeaderMalformed"):
		return fmt.Errorf("%w: bucket %s is not in region %s; add region=%s to the URL", objstore.ErrNoBucket, c.bucket, c.region, resp.Region)
	case resp.Code == "ObjectLockedByBucketPolicy": // Cloudflare R2 sends it with 409, where S3 sends 403
		return fmt.Errorf("%w: %s", objstore.ErrDenied, what)
	case resp.Code == "RequestTimeTooSkewed":
		return fmt.Errorf("%w: %s; correct this machine's clock", objstore.ErrDenied, what)
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden, resp.Code == "ExpiredToken", resp.Code == "InvalidToken":
		return fmt.Errorf("%w: %s; check the credentials and their permissions", objstore.ErrDenied, what)
	case resp.StatusCode == http.StatusTooManyRequests, resp.Code == "SlowDown":
		return fmt.Errorf("%w: %s", objstore.ErrThrottled, what)
	}
	return fmt.Errorf("%w: %s", objstore.ErrUnavailable, what)
}
