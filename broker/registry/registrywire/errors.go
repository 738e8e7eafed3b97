package registrywire

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Code is an error_code of Confluent's API. Its first three digits are the HTTP status.
type Code int32

// The codes.
const (
	SubjectNotFound       Code = 40401
	VersionNotFound       Code = 40402
	SchemaNotFound        Code = 40403
	SubjectSoftDeleted    Code = 40404
	SubjectNotSoftDeleted Code = 40405
	VersionSoftDeleted    Code = 40406
	VersionNotSoftDeleted Code = 40407
	ConfigNotSet          Code = 40408
	ModeNotSet            Code = 40409
	Incompatible          Code = 409
	InvalidSchema         Code = 42201
	InvalidVersion        Code = 42202
	InvalidConfig         Code = 42203
	InvalidMode           Code = 42204
	NotPermitted          Code = 42205
	Referenced            Code = 42206
	InvalidSubject        Code = 42208
	SchemaTooLarge        Code = 42209

	// Stale is pawl's own: the state on which a registration was based has changed.
	Stale Code = 40999
)

// Error is a rejection by the registry's rules. The request has changed nothing.
type Error struct {
	Code    Code
	Message string
}

// Errorf returns an *Error.
func Errorf(code Code, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Is makes the errors for something missing match schema.ErrNotFound, and InvalidSchema match schema.ErrInvalid.
func (e *Error) Is(target error) bool {
	switch e.Code {
	case SubjectNotFound, VersionNotFound, SchemaNotFound:
		return target == schema.ErrNotFound
	case InvalidSchema:
		return target == schema.ErrInvalid
	}
	return false
}

// CodeOf returns the code of an *Error, and 0 for any other error.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

// NoSuchSubject returns the error for a subject without versions.
func NoSuchSubject(subject string) error {
	return Errorf(SubjectNotFound, "Subject '%s' not found.", subject)
}

// NoSuchSchema returns the error for an id that is unknown or retired.
func NoSuchSchema(id schema.ID) error { return Errorf(SchemaNotFound, "Schema %d not found", id) }
