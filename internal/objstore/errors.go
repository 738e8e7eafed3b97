package objstore

import "errors"

// Errors that concern one object.
var (
	// ErrNotFound means that the store works and has no such object.
	ErrNotFound = errors.New("object not found")
	// ErrCorrupt means that an object is not what was written. Stores do not return it; their readers do.
	ErrCorrupt = errors.New("corrupt object")
	// ErrArchived means that an object exists, in a storage class from which it must be restored before it can be read.
	ErrArchived = errors.New("object is archived")
)

// Errors that concern the whole store.
var (
	// ErrUnavailable covers network errors, timeouts, incomplete responses and failures of the server. A write may
	// have taken effect, or may yet.
	ErrUnavailable = errors.New("object store unavailable")
	// ErrThrottled means that the store has asked for fewer requests.
	ErrThrottled = errors.New("object store is throttling requests")
	// ErrDenied means that the credentials are missing or wrong, or lack a permission.
	ErrDenied = errors.New("access to the object store denied")
	// ErrNoBucket means that the bucket, the Azure container, or the directory of a directory store, does not exist.
	ErrNoBucket = errors.New("bucket not found")
	// ErrForeign means that another cluster uses the prefix.
	ErrForeign = errors.New("object store prefix belongs to another cluster")
	// ErrWrongStore means that the cluster's objects are in another store or prefix.
	ErrWrongStore = errors.New("object store is not the one that has this cluster's objects")
)

// Retriable reports whether a request that failed with err may succeed later without an operator's help.
func Retriable(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrThrottled)
}

// StoreFailed reports whether err concerns the whole store, so that other requests are likely to fail too.
func StoreFailed(err error) bool {
	return Retriable(err) || errors.Is(err, ErrDenied) || errors.Is(err, ErrNoBucket) || errors.Is(err, ErrForeign) || errors.Is(err, ErrWrongStore)
}
