package backup

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// This file reads and writes the objects of backups. There are three kinds. A chunk holds record batches of one
// partition. A manifest describes a complete backup and lists its chunks, which earlier backups may have written. A
// progress object is the partial manifest of an unfinished backup, from which the next attempt resumes.

// The prefixes of the keys; see FORMAT.md.
const (
	manifestPrefix = objstore.BackupPrefix
	progressPrefix = "progress/"
	chunkPrefix    = "data/"
)

// idPattern matches the id of a backup. An id is a sequence number and a random part, so ids sort by age without
// relying on a clock.
var idPattern = regexp.MustCompile(`^[0-9]{8}-[0-9a-f]{8}$`)

func validID(id string) bool { return idPattern.MatchString(id) }

// nextID returns an id that sorts after newest, which is empty for the first backup.
func nextID(newest string, nonce uint32) string {
	digits, _, _ := strings.Cut(newest, "-")
	sequence, _ := strconv.Atoi(digits)
	return fmt.Sprintf("%08d-%08x", sequence+1, nonce)
}

// creatorOf returns the id of the backup that has written a chunk.
func creatorOf(key string) (id string, ok bool) {
	rest, isChunk := strings.CutPrefix(key, chunkPrefix)
	id, _, hasName := strings.Cut(rest, "/")
	return id, isChunk && hasName && validID(id) && objstore.CheckKey(key) == nil
}

// repository gives access to the backups in an object store. Its methods retry after transient errors.
type repository struct{ env *Env }

// manifestObject is a listed manifest or progress object.
type manifestObject struct {
	objstore.Object
	id string
}

func (r repository) list(prefix string) (objects []objstore.Object, err error) {
	for token := ""; ; {
		var page objstore.Page
		err := r.env.retry(objstore.Retriable, func() (err error) {
			page, err = r.env.Store.List(prefix, token)
			return err
		})
		if err != nil {
			return nil, err
		}
		objects, token = append(objects, page.Objects...), page.Next
		if token == "" {
			slices.SortStableFunc(objects, func(a, b objstore.Object) int { return strings.Compare(a.Key, b.Key) })
			return objects, nil
		}
	}
}

// listManifests lists manifestPrefix or progressPrefix, oldest first.
func (r repository) listManifests(prefix string) (list []manifestObject, err error) {
	objects, err := r.list(prefix)
	for _, o := range objects {
		if id, _, numbered := strings.Cut(strings.TrimPrefix(o.Key, prefix), "."); validID(id) && (!numbered || prefix == progressPrefix) {
			list = append(list, manifestObject{o, id})
		}
	}
	return list, err
}

// chunkListing has the stored chunks, by key.
type chunkListing map[string]objstore.Object

func (r repository) listChunks() (chunkListing, error) {
	objects, err := r.list(chunkPrefix)
	stored := make(chunkListing, len(objects))
	for _, o := range objects {
		stored[o.Key] = o
	}
	return stored, err
}

// checkPresent returns an error for the first chunk that is missing, or has another size.
func (l chunkListing) checkPresent(chunks []Chunk) error {
	for _, c := range chunks {
		o, ok := l[c.Key]
		if !ok {
			return fmt.Errorf("%w: %s", objstore.ErrNotFound, c.Key)
		}
		if o.Size != c.Bytes {
			return fmt.Errorf("%w: %s has %d bytes instead of %d", objstore.ErrCorrupt, c.Key, o.Size, c.Bytes)
		}
	}
	return nil
}

// checkReadable is checkPresent for a new backup, which must not depend on an archived chunk.
func (l chunkListing) checkReadable(chunks []Chunk) error {
	for _, c := range chunks {
		if l[c.Key].Archived {
			return fmt.Errorf("%w: %s", objstore.ErrArchived, c.Key)
		}
	}
	return l.checkPresent(chunks)
}

// get reads an object and passes it to check. One that is corrupt is read again, since the transfer may be at fault.
func (r repository) get(key string, maxBytes int64, check func([]byte) error) (err error) {
	const reads = 3
	for range reads {
		err = r.env.retry(objstore.Retriable, func() error {
			data, err := r.env.Store.Get(key, 0, maxBytes)
			if err != nil {
				return err
			}
			return check(data)
		})
		if !errors.Is(err, objstore.ErrCorrupt) {
			break
		}
	}
	return err
}

// put may write an object more than once, and a write may land late. That is harmless: chunks and manifests never
// change, and older progress is still valid.
func (r repository) put(key string, data []byte) error {
	attempts := 0
	err := r.env.retry(objstore.Retriable, func() error {
		attempts++
		return objstore.PutBytes(r.env.Store, key, data)
	})
	// A write-once store rejects the repetition of a write whose response was lost.
	if attempts > 1 && errors.Is(err, objstore.ErrDenied) {
		if _, readErr := r.getChunk(Chunk{Key: key, Bytes: int64(len(data)), SHA256: checksum(data)}); readErr == nil {
			return nil
		}
	}
	return err
}

func (r repository) delete(key string) error {
	return r.env.retry(objstore.Retriable, func() error { return r.env.Store.Delete(key) })
}

func (r repository) putManifest(key string, m *Manifest) error {
	data, err := m.encode()
	if err != nil {
		return err
	}
	return r.put(key, data)
}

func (r repository) getManifest(o manifestObject) (m *Manifest, err error) {
	err = r.get(o.Key, maxManifestBytes, func(data []byte) (err error) {
		m, err = decodeManifest(o.Key, data)
		return err
	})
	if err == nil && m.ID != o.id {
		return nil, fmt.Errorf("%w: %s holds backup %s", objstore.ErrCorrupt, o.Key, m.ID)
	}
	return m, err
}

// find returns the manifest of a backup, or of the newest if id is empty.
func (r repository) find(id string) (manifestObject, error) {
	list, err := r.listManifests(manifestPrefix)
	if err != nil {
		return manifestObject{}, err
	}
	if len(list) == 0 {
		return manifestObject{}, errNoBackup
	}
	for _, o := range slices.Backward(list) {
		if id == "" || o.id == id {
			return o, nil
		}
	}
	return manifestObject{}, fmt.Errorf("%w %q; see pawl backup list", errUnknownID, id)
}

var (
	errNoBackup  = errors.New("no complete backup found; check the URL")
	errUnknownID = errors.New("no backup has the id")
)

// isDeleted reports whether the store no longer lists a backup. Pruning deletes a manifest before its chunks, so this
// tells an expired backup from a damaged one.
func (r repository) isDeleted(id string) bool {
	_, err := r.find(id)
	return errors.Is(err, errUnknownID)
}

func deletedError(id string) error {
	return fmt.Errorf("backup %s was deleted while it was being read, as pawl backup create --keep does with an old one", id)
}

// getChunk returns the verified bytes of a chunk.
func (r repository) getChunk(c Chunk) (verified []byte, err error) {
	// One more byte is requested, to notice a longer object.
	err = r.get(c.Key, c.Bytes+1, func(data []byte) error {
		switch {
		case int64(len(data)) < c.Bytes:
			return fmt.Errorf("%w: %s is truncated: it has %d of %d bytes", objstore.ErrCorrupt, c.Key, len(data), c.Bytes)
		case checksum(data) != c.SHA256:
			return fmt.Errorf("%w: %s has changed: its checksum does not match", objstore.ErrCorrupt, c.Key)
		}
		verified = data
		return nil
	})
	return verified, err
}

// isDamage reports whether err says that one object is missing or corrupt.
func isDamage(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt)
}

// isUnreadable reports whether err says that one object is damaged or archived.
func isUnreadable(err error) bool { return isDamage(err) || errors.Is(err, objstore.ErrArchived) }
