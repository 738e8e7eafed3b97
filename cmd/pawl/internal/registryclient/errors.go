package registryclient

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
)

// Code is the error_code of a response.
type Code int

// The codes that callers act on.
const (
	SubjectNotFound    Code = 40401
	VersionNotFound    Code = 40402
	SchemaNotFound     Code = 40403
	SubjectSoftDeleted Code = 40404
	VersionSoftDeleted Code = 40406
	ConfigNotFound     Code = 40408
	ModeNotFound       Code = 40409
	InvalidSchema      Code = 42201
	NotPermitted       Code = 42205
	Referenced         Code = 42206
)

// maxMessageBytes is how much of a registry's error message is kept.
const maxMessageBytes = 8 << 10

// Error is a failed request. Its text is complete, and names the registry where that helps.
type Error struct {
	Status int  // of the HTTP response, or 0
	Code   Code // 0 unless the response is a registry's
	text   string
}

func (e *Error) Error() string { return e.text }

// HasCode reports whether err is a response with one of the codes.
func HasCode(err error, codes ...Code) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && slices.Contains(codes, e.Code)
}

// HasStatus reports whether err is a response with one of the HTTP statuses.
func HasStatus(err error, statuses ...int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && slices.Contains(statuses, e.Status)
}

// IsNotFound reports whether the registry has no such subject, version or schema. Other responses with
// status 404 say nothing about that, since they may come from a server that is no registry.
func IsNotFound(err error) bool {
	return HasCode(err, SubjectNotFound, VersionNotFound, SchemaNotFound)
}

func responseError(status int, body []byte) *Error {
	var parsed struct {
		Code    Code   `json:"error_code"`
		Message string `json:"message"`
	}
	e := &Error{Status: status, text: fmt.Sprintf("HTTP %d %s", status, http.StatusText(status))}
	if json.Unmarshal(body, &parsed) == nil && parsed.Code != 0 {
		e.Code = parsed.Code
		e.text = fmt.Sprintf("%s (error %d)", parsed.Message[:min(len(parsed.Message), maxMessageBytes)], parsed.Code)
	} else if status == http.StatusBadRequest && bytes.Contains(body, []byte("HTTPS")) {
		e.text += ": the server expects https://"
	}
	return e
}

// advice holds the remedies that depend on how the user named the registry.
type advice struct {
	unreachable string
	noLogin     string // for a server that requires a login, and was given none
}

// explain adds the server and a remedy to an error of the connection, the login or the address. A registry's
// other errors are about the request, and stay as they are.
func (c *Client) explain(s server, err error) error {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		// The caller retries all other network errors, so this is a failed TLS handshake.
		return &Error{text: fmt.Sprintf("schema registry %s: %v: %s", s.url, err, tlsAdvice(err))}
	}
	remedy := ""
	switch {
	case e.Status == http.StatusUnauthorized && s.login == nil:
		remedy = ": " + c.advice.noLogin
	case e.Status == http.StatusUnauthorized:
		remedy = ": check the credentials"
	case e.Status == http.StatusForbidden:
		remedy = ": an administrator can grant access"
	case e.Status/100 == 3:
		remedy = ": redirects are not followed; give the final address"
	case e.Status == http.StatusNotFound && e.Code < SubjectNotFound: // not one of a registry's 404xx codes
		remedy = ": check that this is the address of a schema registry"
	case e.Code != 0:
		return e
	}
	e.text = fmt.Sprintf("schema registry %s: %s%s", s.url, e.text, remedy)
	return e
}

// tlsAdvice returns the remedy for a failed TLS handshake, or "".
func tlsAdvice(err error) string {
	netErr, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "check ssl.truststore.location, and that the registry's certificate names this host"
	case netErr != nil && netErr.Op == "remote error": // how crypto/tls reports the other side's alert
		return "the registry rejected the TLS handshake; check ssl.keystore.location"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return "the server does not use TLS; give its address with http://"
	}
	return ""
}
