package schemas

import (
	"fmt"
	"slices"
)

// Kind is the kind of an Operation.
type Kind string

// The kinds. Each comment names the fields that it reads, and those of its Result.
const (
	// Register adds Schema to Subject, and returns ID, Version and Content.
	Register Kind = "register"
	// DeleteVersion deletes Version of Subject, softly unless Permanent.
	DeleteVersion Kind = "delete version"
	// DeleteSubject deletes all versions of Subject, softly unless Permanent.
	DeleteSubject Kind = "delete subject"
	// SetLevel sets the compatibility Level of Subject, or the global one if Subject is empty.
	SetLevel Kind = "set level"
	// ReadID returns the Content of ID.
	ReadID Kind = "read id"
	// ReadVersion returns ID, Version and Content of a live Version of Subject, which may be Latest.
	ReadVersion Kind = "read version"
	// ReadSubject returns the Versions of Subject, and the Level that applies to it.
	ReadSubject Kind = "read subject"
)

// Latest is the Version that stands for the last live one.
const Latest = -1

// Operation is one call to the registry.
type Operation struct {
	Kind      Kind
	Subject   string
	Schema    Schema
	ID        int32
	Version   int32
	Permanent bool
	Level     string
}

// IsWrite reports whether the operation may change the registry.
func (op Operation) IsWrite() bool {
	return op.Kind != ReadID && op.Kind != ReadVersion && op.Kind != ReadSubject
}

func (op Operation) String() string {
	switch op.Kind {
	case Register:
		return fmt.Sprintf("register %+v in %q", op.Schema, op.Subject)
	case DeleteVersion:
		return fmt.Sprintf("delete version %d of %q, permanent=%t", op.Version, op.Subject, op.Permanent)
	case DeleteSubject:
		return fmt.Sprintf("delete subject %q, permanent=%t", op.Subject, op.Permanent)
	case SetLevel:
		return fmt.Sprintf("set the level of %q to %s", op.Subject, op.Level)
	case ReadID:
		return fmt.Sprintf("read id %d", op.ID)
	case ReadVersion:
		return fmt.Sprintf("read version %d of %q", op.Version, op.Subject)
	}
	return fmt.Sprintf("%s %q", op.Kind, op.Subject)
}

// Code is an error_code of the registry's API.
type Code int32

const (
	subjectNotFound       Code = 40401
	versionNotFound       Code = 40402
	schemaNotFound        Code = 40403
	subjectSoftDeleted    Code = 40404
	subjectNotSoftDeleted Code = 40405
	versionSoftDeleted    Code = 40406
	versionNotSoftDeleted Code = 40407
	incompatible          Code = 409
	invalidSchema         Code = 42201
	referenced            Code = 42206
)

// Version is one version of a subject.
type Version struct {
	Subject string
	Number  int32
	ID      int32
	Deleted bool // softly
}

// Result is the outcome of an Operation. A rejection has only a Code.
type Result struct {
	Code     Code
	ID       int32
	Version  int32
	Content  Content
	Versions []Version // including the soft-deleted ones
	Level    string
}

func (r Result) equal(other Result) bool {
	return r.Code == other.Code && r.ID == other.ID && r.Version == other.Version && r.Content == other.Content &&
		r.Level == other.Level && slices.Equal(r.Versions, other.Versions)
}

func (r Result) String() string {
	switch {
	case r.Code != 0:
		return fmt.Sprint("error ", r.Code)
	case r.ID != 0:
		return fmt.Sprintf("id %d, version %d, %+v", r.ID, r.Version, r.Content)
	case r.Level != "":
		return fmt.Sprintf("%s, %+v", r.Level, r.Versions)
	}
	return "success"
}
