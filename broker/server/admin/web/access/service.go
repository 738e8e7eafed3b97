package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// A service is an API with Confluent's conventions on a listener of its own: the schema registry or the HTTP proxy.

type callerKey struct{}

// Service returns a handler that admits a request to next only after checking its address, its Host, its
// credentials and, unless its method is GET or HEAD, CheckChange. next finds the caller with CallerOf and
// checks the permissions. contentType is the default of the responses.
func (g *Guard) Service(contentType string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", contentType)
		caller, err := g.admit(r)
		if err != nil {
			WriteServiceError(w, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller)))
	})
}

func (g *Guard) admit(r *http.Request) (Caller, error) {
	if err := g.checkAddress(r); err != nil {
		return Caller{}, err
	}
	if err := g.CheckHost(r); err != nil {
		return Caller{}, err
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		if err := g.CheckChange(r); err != nil {
			return Caller{}, err
		}
	}
	return g.Identify(r)
}

// CallerOf returns the sender of a request that Guard.Service has admitted.
func CallerOf(r *http.Request) Caller { return r.Context().Value(callerKey{}).(Caller) }

// CodedErrorf returns an error with one of Confluent's error codes, such as 40401. The code's first three
// digits are the HTTP status.
func CodedErrorf(code int, format string, args ...any) error {
	status := code
	for status > 999 {
		status /= 10
	}
	return &statusError{status: status, code: code, message: fmt.Sprintf(format, args...)}
}

// CodeOf returns the error_code with which WriteServiceError reports an error.
func CodeOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok && e.code != 0 {
		return e.code
	}
	status := statusOf(err)
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		return status*100 + 1
	}
	return status
}

// WriteServiceError sends an error with the fields error_code and message.
func WriteServiceError(w http.ResponseWriter, err error) {
	auditDenial(err)
	if statusOf(err) == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", basicChallenge)
	}
	WriteServiceJSON(w, statusOf(err), struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}{CodeOf(err), err.Error()})
}
