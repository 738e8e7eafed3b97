package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// statusError is an error with the HTTP status of its response. The services, which are the schema registry and the
// HTTP proxy, also put a numeric code in the body.
type statusError struct {
	status  int
	code    int // error_code in a service's response; 0 derives it from status
	message string
	audit   func() // writes the audit line of a denied request; nil for other errors
}

func (e *statusError) Error() string { return e.message }

// Errorf returns an error with an HTTP status. Any other error is reported as 503.
func Errorf(status int, format string, args ...any) error {
	return &statusError{status: status, message: fmt.Sprintf(format, args...)}
}

func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return http.StatusServiceUnavailable
}

// WriteError sends an error as JSON.
func WriteError(w http.ResponseWriter, err error) {
	auditDenial(err)
	if statusOf(err) == http.StatusUnauthorized {
		// A Basic challenge would open the browser's dialog over the login page.
		w.Header().Set("WWW-Authenticate", `Bearer realm="pawl"`)
	}
	WriteJSON(w, statusOf(err), map[string]string{"error": err.Error()})
}

// WriteJSON sends a response that browsers neither store nor share with other sites.
func WriteJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	WriteServiceJSON(w, status, body)
}

// WriteServiceJSON is like WriteJSON, but keeps the Content-Type that Guard.Service or the handler has set.
func WriteServiceJSON(w http.ResponseWriter, status int, body any) {
	WriteHeader(w, status)
	json.NewEncoder(w).Encode(body) // fails only if the client has gone
}

// WriteHeader starts a response like that of WriteServiceJSON, for a handler that encodes the body itself.
func WriteHeader(w http.ResponseWriter, status int) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	w.WriteHeader(status)
}

// HasStatus reports whether an error comes from Errorf, CodedErrorf or a denial.
func HasStatus(err error) bool {
	_, ok := errors.AsType[*statusError](err)
	return ok
}
