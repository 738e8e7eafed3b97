package backend

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

var errNotS3 = errors.New("the response is not from S3; check the endpoint, and any proxy in front of it")

// s3Transport carries one request of minio. That takes any 200 for a success and any 404 for a missing object, so the
// transport rejects the responses that S3 does not give, such as a gateway's maintenance page.
type s3Transport struct {
	base   http.RoundTripper
	keys   credentials.Value
	region string
	host   string // where the request has gone
}

// RoundTrip implements http.RoundTripper.
func (t *s3Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = t.toRegion(req)
	t.host = req.URL.Host
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if !isFromS3(req, resp) {
		resp.Body.Close()
		return nil, fmt.Errorf("HTTP %d: %w", resp.StatusCode, errNotS3)
	}
	return resp, nil
}

// toRegion corrects a request for an AWS region that minio does not know, and so addresses to the default region.
func (t *s3Transport) toRegion(req *http.Request) *http.Request {
	service, ok := strings.CutSuffix(req.URL.Host, "."+defaultRegion+".amazonaws.com")
	if !ok || t.region == defaultRegion {
		return req
	}
	req = req.Clone(req.Context())
	req.Host = service + "." + t.region + ".amazonaws.com"
	req.URL.Host = req.Host
	return signer.SignV4(*req, t.keys.AccessKeyID, t.keys.SecretAccessKey, t.keys.SessionToken, t.region)
}

func isFromS3(req *http.Request, resp *http.Response) bool {
	// A web server gives a static page an ETag too. Its value proves nothing, since with SSE-KMS it is no MD5.
	hasETag := resp.Header.Get("ETag") != ""
	isPage := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") && resp.ContentLength != 0
	switch {
	case resp.StatusCode == http.StatusTooManyRequests:
		return true
	case resp.StatusCode == http.StatusRequestedRangeNotSatisfiable: // some stores send no error document
		return !isPage
	case resp.StatusCode/100 != 2:
		var document minio.ErrorResponse
		return xml.Unmarshal(bufferBody(resp), &document) == nil && document.Code != ""
	case req.Method == http.MethodPut:
		return hasETag && len(bufferBody(resp)) == 0
	case req.Method == http.MethodDelete:
		return resp.StatusCode == http.StatusNoContent
	case req.URL.Query().Has("list-type"): // List checks the document
		return true
	}
	return hasETag && !isPage
}

// bufferBody returns what can be read of a short body, and leaves that in the response.
func bufferBody(resp *http.Response) []byte {
	const maxBytes = 1 << 20
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxBytes))
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return body
}
