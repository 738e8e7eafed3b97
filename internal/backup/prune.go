package backup

import (
	"maps"
	"slices"
)

// listAll lists the manifests and the progress objects. Progress comes first, because it is deleted only after its
// manifest is stored: a backup that finishes meanwhile is in at least one list.
func (r repository) listAll() (complete, attempts []manifestObject, err error) {
	if attempts, err = r.listManifests(progressPrefix); err != nil {
		return nil, nil, err
	}
	complete, err = r.listManifests(manifestPrefix)
	return complete, attempts, err
}

func newestID(list []manifestObject) string {
	if len(list) == 0 {
		return ""
	}
	return list[len(list)-1].id
}

// expiredIDs returns the ids of all but the newest keep backups, or none if keep is 0.
func expiredIDs(complete []manifestObject, keep int) []string {
	ids := []string{}
	for i := 0; keep > 0 && i < len(complete)-keep; i++ {
		ids = append(ids, complete[i].id)
	}
	return ids
}

// prune runs after the backup current is complete. It deletes the backups beyond keep, and then the objects that no
// remaining one needs. It leaves both to a newer attempt, which may have adopted any chunk.
func (r repository) prune(current string, keep int) (deleted []string, err error) {
	complete, attempts, err := r.listAll()
	if err != nil {
		return nil, err
	}
	if newestID(complete) != current || newestID(attempts) > current {
		return nil, ErrSuperseded
	}
	deleted = expiredIDs(complete, keep)
	var keys []string
	for _, o := range complete[:len(deleted)] {
		keys = append(keys, o.Key)
	}
	for _, o := range attempts {
		keys = append(keys, o.Key)
	}
	if err := r.deleteAll(keys); err != nil {
		return nil, err
	}
	unused, err := r.unusedChunks(current, complete[len(deleted):])
	if err != nil {
		return deleted, err
	}
	return deleted, r.deleteAll(unused)
}

// unusedChunks returns the chunks up to the backup current that none of the kept manifests lists.
func (r repository) unusedChunks(current string, kept []manifestObject) ([]string, error) {
	unused, err := r.chunkSizes()
	if err != nil {
		return nil, err
	}
	// A corrupt manifest may list any chunk up to its own id. Those stay for a manual repair, until it expires.
	corrupt := ""
	for _, o := range kept {
		m, err := r.getManifest(o)
		if isDamage(err) {
			corrupt = o.id
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, c := range m.objects() {
			delete(unused, c.Key)
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(unused)), func(key string) bool {
		creator, ok := creatorOf(key)
		return !ok || creator > current || creator <= corrupt
	}), nil
}

func (r repository) deleteAll(keys []string) error {
	return r.env.forEach(len(keys), copyWorkers, func(i int) error { return r.delete(keys[i]) })
}
