package backup

import (
	"maps"
	"slices"
)

// This file deletes old backups from the object store (FORMAT.md). A complete backup has a manifest, which lists its
// chunks: the objects that hold the records. An unfinished backup, called an attempt, has a progress object instead. A
// chunk's key has the id of the backup that created it, but later backups may share it. Ids begin with a sequence
// number, so a greater id is a newer one.

// listAll lists the complete backups and the attempts, each oldest first. It lists the attempts first, because a
// progress object is deleted only after its manifest is stored: a backup that finishes meanwhile is in at least one
// list.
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

// prune runs after the backup with the id current is complete. It deletes all but the newest keep backups, all progress
// objects, and then the chunks that no remaining backup needs. It returns the ids of the deleted backups. If there is a
// newer backup or attempt, which may share any chunk, it deletes nothing and returns ErrSuperseded.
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

// unusedChunks returns the keys of the chunks that no kept manifest lists, except those of a backup newer than current.
func (r repository) unusedChunks(current string, kept []manifestObject) ([]string, error) {
	unused, err := r.chunkSizes()
	if err != nil {
		return nil, err
	}
	// A corrupt manifest may list any chunk that its own or an older backup created. Those chunks stay for a manual
	// repair, until that backup expires.
	newestCorruptID := ""
	for _, o := range kept {
		m, err := r.getManifest(o)
		if isDamage(err) {
			newestCorruptID = o.id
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
		return !ok || creator > current || creator <= newestCorruptID
	}), nil
}

func (r repository) deleteAll(keys []string) error {
	return r.env.forEach(len(keys), copyWorkers, func(i int) error { return r.delete(keys[i]) })
}
