package kclient

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

var (
	// ErrGaveUp means that a retriable failure has outlasted a limit of Retry.
	ErrGaveUp = errors.New("gave up retrying")
	// ErrIncomplete is retriable, since a throttled response may be empty.
	ErrIncomplete = Transient(errors.New("the response lacks a requested entry"))
)

// RequestError means that a request has no response. It may still take effect.
type RequestError struct {
	Node int32
	API  string
	Err  error // the Transport's
}

func (e *RequestError) Error() string {
	if e.Node == AnyNode {
		return fmt.Sprintf("%s request: %v", e.API, e.Err)
	}
	return fmt.Sprintf("%s request to node %d: %v", e.API, e.Node, e.Err)
}

func (e *RequestError) Unwrap() error { return e.Err }

// NoResponse reports whether err wraps a RequestError.
func NoResponse(err error) bool { return errors.As(err, new(*RequestError)) }

// Transient makes an error retriable.
func Transient(err error) error { return transientError{err} }

type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// Retriable reports whether another attempt may succeed. That holds for a request without a response, unless the cause
// has an error code that is not retriable, as a failed login does.
func Retriable(err error) bool {
	if errors.Is(err, ErrGaveUp) {
		return false
	}
	if _, ok := errors.AsType[transientError](err); ok {
		return true
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable
	}
	return NoResponse(err)
}

// worse returns the first error that is not retriable, or else the first error.
func worse(first, second error) error {
	if first == nil || second != nil && Retriable(first) && !Retriable(second) {
		return second
	}
	return first
}

// BrokerError returns the error of a response, or nil for code 0.
func BrokerError(code int16, message *string) error {
	if code == 0 || orEmpty(message) == "" {
		return kerr.ErrorForCode(code)
	}
	return &describedError{kerr.TypedErrorForCode(code), *message}
}

// describedError has the broker's message in place of the general description of its code.
type describedError struct {
	code    *kerr.Error
	message string
}

func (e *describedError) Error() string { return e.message + " [" + e.code.Message + "]" }
func (e *describedError) Unwrap() error { return e.code }
