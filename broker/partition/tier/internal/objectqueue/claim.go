package objectqueue

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// claimTask checks that an object store belongs to this cluster. Its output is the store id under which the node may
// commit objects. A cluster claims a store by writing a marker, an object whose key has the cluster id and a random
// store id.
//
// While the cluster has objects, the store must have the marker that the metadata names. Otherwise a node with a
// mistyped URL or an unmounted directory would upload to a place that no other node reads, and delete the local copies.
//
// While the cluster has no objects, any of its markers will do, and the task writes one if the store has none. Each
// marker has a key of its own, since stores have no portable conditional write. Of two clusters that claim a store at
// once, at least one sees the other's marker in its second listing.
//
// A running node never changes stores, because it may have uploaded objects that it has yet to commit.
type claimTask struct {
	clusterID string
	want      objstore.StoreID // the store id that the metadata names, or 0 while the cluster has no objects
	seen      objstore.StoreID // the result of the last claim that succeeded, or 0
	fresh     objstore.StoreID // the store id to use if the task writes a marker
}

func (claimTask) Class() objstore.Class { return objstore.Cleanup }
func (claimTask) MemoryBytes() int64    { return 0 }
func (claimTask) String() string        { return "check the store's owner" }

func (t claimTask) Run(s objstore.Store) (objstore.Output, error) {
	id, err := t.claim(s)
	return objstore.Output{Meta: binary.BigEndian.AppendUint64(nil, uint64(id))}, err
}

func claimedID(output objstore.Output) objstore.StoreID {
	return objstore.StoreID(binary.BigEndian.Uint64(output.Meta))
}

func (t claimTask) marker(id objstore.StoreID) string { return objstore.OwnerKey(t.clusterID, id) }

func (t claimTask) claim(s objstore.Store) (objstore.StoreID, error) {
	ids, err := t.listMarkers(s)
	switch {
	case err != nil:
		return 0, err
	case t.want != 0 && !slices.Contains(ids, t.want):
		return 0, objstore.MissingMarker(t.marker(t.want))
	case t.seen != 0 && !slices.Contains(ids, t.seen):
		return 0, fmt.Errorf("%w; if this is the right store, restart the node", objstore.MissingMarker(t.marker(t.seen)))
	case len(ids) > 0:
		return cmp.Or(t.want, t.seen, slices.Min(ids)), nil
	}

	// The store has no marker. Claim it, and list again to detect a concurrent claim.
	backups, err := objstore.ListAll(s, objstore.BackupPrefix)
	if err != nil {
		return 0, err
	}
	if len(backups) > 0 {
		return 0, fmt.Errorf("%w: it holds backups; give pawl.remote.url another prefix", objstore.ErrForeign)
	}
	if err := objstore.PutBytes(s, t.marker(t.fresh), []byte(t.clusterID+"\n")); err != nil {
		return 0, err
	}
	if ids, err = t.listMarkers(s); err == nil && !slices.Contains(ids, t.fresh) {
		err = fmt.Errorf("%w: it does not list the marker %s, which it has just accepted", objstore.ErrUnavailable, t.marker(t.fresh))
	}
	return t.fresh, err
}

// listMarkers returns the ids in the cluster's markers, and fails if the store has any other marker.
func (t claimTask) listMarkers(s objstore.Store) (ids []objstore.StoreID, err error) {
	markers, err := objstore.ListAll(s, objstore.OwnerPrefix)
	if err != nil {
		return nil, err
	}
	for _, m := range markers {
		owner, id := objstore.ParseOwnerKey(m.Key)
		if id == 0 || m.Key != t.marker(id) {
			return nil, fmt.Errorf("%w: it has the marker of cluster %s, and this is cluster %s; give pawl.remote.url another prefix, or see pawl recover remote",
				objstore.ErrForeign, owner, t.clusterID)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
