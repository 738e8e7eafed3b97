// Package objstore defines the interface to an object store, which holds tiered log segments and backups.
//
// Package backend implements it for S3 and for a directory, package azure for Azure Blob Storage, and package simstore
// for simulations.
package objstore

import (
	"bytes"
	"fmt"
	"io"
	"strings"
)

// Store is a set of objects below one prefix. Its methods make one attempt, and the caller decides whether to retry.
// Their errors name the object and match one of the errors of this package. Real stores may be used concurrently,
// and are bound to a context, since the deterministic core has none.
//
// There is no conditional write, because not all stores honor one. A writer that must not replace an object uses
// a new key for every attempt.
type Store interface {
	// Put atomically and durably creates or replaces an object with the first size bytes of body, which it may
	// read more than once. An error of body is wrapped, and matches no error of this package. After
	// ErrUnavailable, the object may exist, or appear later.
	Put(key string, body io.ReaderAt, size int64) error
	// Get returns maxBytes of an object from offset on, or fewer only if the object ends first. maxBytes must be
	// positive.
	Get(key string, offset, maxBytes int64) ([]byte, error)
	// Delete removes an object. It succeeds if there is none.
	Delete(key string) error
	// List returns a page of the objects whose keys start with prefix. token is empty for the first page, and
	// otherwise the previous Page.Next.
	List(prefix, token string) (Page, error)
}

// Page is a part of a listing, in no particular order. It may be empty although more pages follow. A listing has
// every object that exists throughout it.
type Page struct {
	Objects []Object
	Next    string // the token of the next page, or empty after the last
}

// Object describes a listed object.
type Object struct {
	Key  string
	Size int64
	// Archived means that reads fail with ErrArchived, unless the object has been restored for a while.
	Archived bool
}

const (
	// MaxPageObjects is the most objects in a Page.
	MaxPageObjects = 1000
	// MaxObjectBytes is the limit of S3 on an object that is written with one request.
	MaxObjectBytes = 5 << 30

	maxKeyBytes     = 512 // S3 allows 1,024, including the prefix of the URL
	maxSegmentBytes = 255 // the longest file name
)

// CheckKey returns an error unless key consists of segments that are joined by slashes. A segment has letters,
// digits and the characters "._=-", and does not start with a dot. Since a directory may hold the objects, callers must
// also avoid a key that is a leading run of another key's segments.
func CheckKey(key string) error {
	if len(key) > maxKeyBytes {
		return fmt.Errorf("invalid object key: longer than %d bytes", maxKeyBytes)
	}
	for segment := range strings.SplitSeq(key, "/") {
		if segment == "" || segment[0] == '.' || len(segment) > maxSegmentBytes || strings.ContainsFunc(segment, invalidInKey) {
			return fmt.Errorf("invalid object key %q", key)
		}
	}
	return nil
}

// CheckPrefix returns an error unless some valid key starts with prefix.
func CheckPrefix(prefix string) error {
	if prefix != "" && CheckKey(strings.TrimSuffix(prefix, "/")) != nil {
		return fmt.Errorf("invalid object key prefix %q", prefix)
	}
	return nil
}

func invalidInKey(r rune) bool {
	alphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
	return !alphanumeric && !strings.ContainsRune("._=-", r)
}

// CheckPut validates the arguments of Store.Put.
func CheckPut(key string, size int64) error {
	if size < 0 || size > MaxObjectBytes {
		return fmt.Errorf("object %s: size %d is not between 0 and %d", key, size, int64(MaxObjectBytes))
	}
	return CheckKey(key)
}

// CheckGet validates the arguments of Store.Get.
func CheckGet(key string, offset, maxBytes int64) error {
	if offset < 0 || maxBytes <= 0 || offset+maxBytes < 0 {
		return fmt.Errorf("object %s: invalid range of %d bytes at %d", key, maxBytes, offset)
	}
	return CheckKey(key)
}

// PutBytes is Store.Put for an object in memory.
func PutBytes(s Store, key string, data []byte) error {
	return s.Put(key, bytes.NewReader(data), int64(len(data)))
}

// GetExact is Store.Get for a range that the object must have. A shorter object gives ErrCorrupt.
func GetExact(s Store, key string, offset, length int64) ([]byte, error) {
	data, err := s.Get(key, offset, length)
	if err != nil {
		return nil, err
	}
	if int64(len(data)) < length {
		return nil, fmt.Errorf("%w: %s is truncated: it has %d of the %d bytes at position %d", ErrCorrupt, key, len(data), length, offset)
	}
	return data, nil
}

// ListAll returns all objects whose keys start with prefix, in no particular order.
func ListAll(s Store, prefix string) ([]Object, error) {
	var objects []Object
	token := ""
	for {
		page, err := s.List(prefix, token)
		if err != nil {
			return nil, err
		}
		objects = append(objects, page.Objects...)
		if page.Next == "" {
			return objects, nil
		}
		token = page.Next
	}
}
