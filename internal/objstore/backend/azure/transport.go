package azure

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
)

var errNotAzure = errors.New("the response is not from Azure Blob Storage; check the endpoint, and any proxy in front of it")

// errorCode matches the only part of an error response that a message may quote. The rest may repeat the credentials.
var errorCode = regexp.MustCompile(`^[A-Za-z0-9]{1,64}$`)

// watchdogKey is the context key of a request's transfer.Watchdog.
type watchdogKey struct{}

// blobTransport carries the SDK's requests to the store. It follows no redirect, and turns every response but Azure's
// own success into an error. The SDK, whose errors and logs quote URLs and bodies, never sees those or the SAS token.
type blobTransport struct{ *client }

// Do implements policy.Transporter.
func (t blobTransport) Do(req *http.Request) (*http.Response, error) {
	signed := req
	if t.sas != "" {
		signed = req.Clone(req.Context())
		signed.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+t.sas, "&")
	}
	resp, err := req.Context().Value(watchdogKey{}).(http.RoundTripper).RoundTrip(signed)
	if err != nil {
		if t.sas != "" { // the error of a malformed response quotes it
			err = errors.New(strings.ReplaceAll(err.Error(), t.sas, "[SAS token]"))
		}
		return nil, err
	}
	if err := checkResponse(req, resp); err != nil {
		io.CopyN(io.Discard, resp.Body, 64<<10) // keeps the connection usable
		resp.Body.Close()
		return nil, err
	}
	resp.Request = req
	return resp, nil
}

func checkResponse(req *http.Request, resp *http.Response) error {
	success := http.StatusPartialContent
	switch {
	case req.Method == http.MethodPut:
		success = http.StatusCreated
	case req.Method == http.MethodDelete:
		success = http.StatusAccepted
	case req.URL.Query().Get("comp") == "list":
		success = http.StatusOK
	}
	// A gateway may serve its error page from a blob, with all of Azure's headers.
	fromAzure := resp.Header.Get("x-ms-request-id") != "" && !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
	code := errorCode.FindString(resp.Header.Get("x-ms-error-code"))
	switch {
	case fromAzure && resp.StatusCode == success:
		return nil
	case fromAzure && resp.StatusCode >= 400 && code != "", resp.StatusCode == http.StatusTooManyRequests:
		return responseError{resp.StatusCode, code}
	}
	return fmt.Errorf("HTTP %d: %w", resp.StatusCode, errNotAzure)
}
