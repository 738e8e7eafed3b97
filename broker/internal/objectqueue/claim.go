package objectqueue

import (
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
type claimTask struct {
	clusterID string
	want      objstore.StoreID // the store id that the metadata names, or 0 while the cluster has no objects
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

func (t claimTask) claim(s objstore.Store) (objstore.StoreID, error) {
	ids, err := t.listMarkers(s)
	switch {
	case err != nil:
		return 0, err
	case slices.Contains(ids, t.want):
		return t.want, nil
	case t.want != 0:
		return 0, fmt.Errorf("%w: it lacks the marker %s; correct pawl.remote.url, or mount the directory that all nodes share",
			objstore.ErrWrongStore, objstore.OwnerKey(t.clusterID, t.want))
	case len(ids) > 0:
		return slices.Min(ids), nil
	}

	// The store has no marker. Claim it, and list again to detect a concurrent claim.
	backups, err := objstore.ListAll(s, objstore.BackupPrefix)
	if err != nil {
		return 0, err
	}
	if len(backups) > 0 {
		return 0, fmt.Errorf("%w: it holds backups; give pawl.remote.url another prefix", objstore.ErrForeign)
	}
	if err := objstore.PutBytes(s, objstore.OwnerKey(t.clusterID, t.fresh), []byte(t.clusterID+"\n")); err != nil {
		return 0, err
	}
	_, err = t.listMarkers(s)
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
		if id == 0 || m.Key != objstore.OwnerKey(t.clusterID, id) {
			return nil, fmt.Errorf("%w: it has the marker of cluster %s, and this is cluster %s; give pawl.remote.url another prefix, or see pawl recover remote",
				objstore.ErrForeign, owner, t.clusterID)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
