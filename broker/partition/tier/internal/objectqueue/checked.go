package objectqueue

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// checkedTask runs a task, and confirms the outcomes that may cost records, since the store may have been unmounted or
// replaced after the last probe. That at most doubles the task's requests.
type checkedTask struct {
	objstore.Task
	marker string // the key of the cluster's marker
}

// WithYield implements objstore.WithYield.
func (t checkedTask) WithYield(yield objstore.YieldFunc) objstore.Task {
	return checkedTask{objstore.WithYield(t.Task, yield), t.marker}
}

func (t checkedTask) Run(s objstore.Store) (objstore.Output, error) {
	checked := checkedStore{objstore.RequireMarker(s, t.marker), t.marker}
	output, err := t.Task.Run(checked)
	// The result of an upload is committed, after which the replicas delete their copies.
	if err == nil && t.Class() == objstore.Upload {
		err = checked.readMarker()
	}
	return output, err
}

// checkedStore tells the failure of one object from that of the store, by making the same request for another key.
type checkedStore struct {
	objstore.Store
	marker string
}

func (s checkedStore) readMarker() error {
	_, err := s.Store.Get(s.marker, 0, 1)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return objstore.MissingMarker(s.marker)
	case errors.Is(err, objstore.ErrArchived):
		return nil
	}
	return err
}

func (s checkedStore) Get(key string, offset, maxBytes int64) ([]byte, error) {
	data, err := s.Store.Get(key, offset, maxBytes)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrDenied) {
		return nil, attribute(err, s.readMarker())
	}
	return data, err
}

func (s checkedStore) Delete(key string) error {
	err := s.Store.Delete(key)
	if errors.Is(err, objstore.ErrDenied) {
		return attribute(err, s.Store.Delete(key+".absent"))
	}
	return err
}

// attribute returns the error of a failed request, given that of the request for another key. If that one has succeeded,
// the result is no failure of the store.
func attribute(err, otherErr error) error {
	switch {
	case otherErr != nil:
		return otherErr
	case errors.Is(err, objstore.ErrDenied):
		return fmt.Errorf("the object is locked or restricted: %v", err)
	}
	return err
}
