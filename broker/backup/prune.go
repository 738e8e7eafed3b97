package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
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

// expiredBackups returns all but the newest keep of the backups that are not foreign, or none if keep is 0. It leaves out
// those whose ids are in spared.
func expiredBackups(complete []manifestObject, foreign, spared []string, keep int) []manifestObject {
	own := slices.DeleteFunc(slices.Clone(complete), func(o manifestObject) bool { return slices.Contains(foreign, o.id) })
	if keep == 0 || len(own) <= keep {
		return nil
	}
	return slices.DeleteFunc(own[:len(own)-keep], func(o manifestObject) bool { return slices.Contains(spared, o.id) })
}

// keep returns CreateOptions.Keep, raised by the newest backups that are unreadable, so that none displaces an intact one.
func (c *creation) keep() int {
	keep := c.options.Keep
	for _, o := range c.earlier {
		if keep > 1 && c.previous != nil && o.id > c.previous.ID && !slices.Contains(c.ancestry.foreign, o.id) {
			keep++
		}
	}
	return keep
}

// spareSource keeps the backup from which a topic is being restored, since no later one has that topic.
func (c *creation) spareSource(topic resourceSettings) (id string) {
	id, _, _ = strings.Cut(topic.value(metadata.RestoreIDConfig), "/")
	c.spared = append(c.spared, id)
	return id
}

// spareUnfinished calls spareSource for the unfinished restores in c.settings.
func (c *creation) spareUnfinished(topo *topology) {
	for _, t := range topo.topics {
		if c.settings[t.Name].restorePending() {
			c.spareSource(c.settings[t.Name])
		}
	}
}

// expire prunes the store once m is complete. It first looks for restores that have begun since the cut.
func (c *creation) expire(m *Manifest) (deleted []string, err error) {
	if len(expiredBackups(append(slices.Clip(c.earlier), manifestObject{}), m.Foreign, c.spared, c.keep())) > 0 {
		topo, err := c.checkCluster()
		if err != nil {
			return []string{}, err
		}
		c.spareUnfinished(topo)
	}
	return c.repository.prune(m, c.spared, c.keep())
}

// prune runs after the backup current is complete. It deletes the expired backups, all progress
// objects, and then the chunks that no remaining backup needs. It returns the ids of the deleted backups. If there is a
// newer backup or attempt, which may share any chunk, it deletes nothing and returns ErrSuperseded.
func (r repository) prune(current *Manifest, spared []string, keep int) (deleted []string, err error) {
	complete, attempts, err := r.listAll()
	if err != nil {
		return nil, err
	}
	if newestID(complete) != current.ID || newestID(attempts) > current.ID {
		return nil, ErrSuperseded
	}
	var keys []string
	for _, o := range slices.Concat(expiredBackups(complete, current.Foreign, spared, keep), attempts) {
		keys = append(keys, o.Key)
	}
	gone, err := r.deleteAll(keys)
	if err != nil {
		return nil, err
	}
	deleted = []string{}
	var kept []manifestObject
	for _, o := range complete {
		if gone[o.Key] {
			deleted = append(deleted, o.id)
		} else {
			kept = append(kept, o)
		}
	}
	unused, err := r.unusedChunks(current, kept)
	if err == nil {
		_, err = r.deleteAll(unused)
	}
	return deleted, err
}

// lineageAfter returns the Lineage of m, which follows previous, or nil. It leaves out the backups that are not stored.
func (m *Manifest) lineageAfter(previous *Manifest, stored []manifestObject) map[string]int {
	previous = cmp.Or(previous, &Manifest{})
	lineage, shared, continues := map[string]int{m.ID: 0}, previous.keys(), true
	for _, c := range m.objects() {
		if creator, _ := creatorOf(c.Key); creator == m.ID {
			lineage[m.ID]++
		} else if creator <= previous.ID && !shared[c.Key] {
			continues = false
		}
	}
	for _, o := range stored {
		if count, ok := previous.Lineage[o.id]; ok && continues {
			lineage[o.id] = count
		}
	}
	return lineage
}

// keys returns the set of the keys of m.objects.
func (m *Manifest) keys() map[string]bool {
	keys := map[string]bool{}
	for _, c := range m.objects() {
		keys[c.Key] = true
	}
	return keys
}

// candidate is a chunk that may be unused.
type candidate struct{ key, creator string }

// listCandidates returns the stored chunks, except those that the manifest of current shows to be in use, and those of
// newer backups.
func (r repository) listCandidates(current *Manifest, kept []manifestObject) (candidates []candidate, err error) {
	objects, err := r.list(chunkPrefix)
	written := map[string]int{}
	for _, o := range objects {
		if creator, ok := creatorOf(o.Key); ok && creator <= current.ID {
			candidates = append(candidates, candidate{o.Key, creator})
			written[creator]++
		}
	}
	used, usesAll := current.keys(), map[string]bool{}
	for _, o := range kept {
		usesAll[o.id] = written[o.id] == current.Lineage[o.id]
	}
	return slices.DeleteFunc(candidates, func(c candidate) bool { return used[c.key] || usesAll[c.creator] }), err
}

// unusedChunks returns the keys of the chunks that no kept manifest lists, except those of a backup newer than current.
// It reads only the manifests that may list a candidate, which is usually just the oldest.
func (r repository) unusedChunks(current *Manifest, kept []manifestObject) (unused []string, err error) {
	candidates, err := r.listCandidates(current, kept)
	if err != nil {
		return nil, err
	}
	lastInLineage := ""
	for _, o := range kept {
		after := "" // o lists no remaining candidate of this or an older backup
		if _, ok := current.Lineage[o.id]; ok {
			after, lastInLineage = lastInLineage, o.id
		}
		mayList := func(c candidate) bool { return after < c.creator && c.creator <= o.id }
		if o.id == current.ID || !slices.ContainsFunc(candidates, mayList) {
			continue
		}
		switch m, err := r.getManifest(o); {
		case isUnreadable(err): // its chunks stay for a manual repair, until the backup expires
			candidates = slices.DeleteFunc(candidates, mayList)
		case err != nil:
			return nil, err
		default:
			used := m.keys()
			candidates = slices.DeleteFunc(candidates, func(c candidate) bool { return used[c.key] })
		}
	}
	for _, c := range candidates {
		unused = append(unused, c.key)
	}
	return unused, nil
}

// deleteAll returns the keys that it has deleted. It only warns of those that the store forbids it to delete, as a
// write-once bucket does for a time.
func (r repository) deleteAll(keys []string) (gone map[string]bool, err error) {
	denials := make([]error, len(keys))
	err = kclient.ForEach(r.env, len(keys), copyWorkers, func(i int) error {
		err := r.delete(keys[i])
		if errors.Is(err, objstore.ErrDenied) {
			denials[i], err = err, nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	gone = map[string]bool{}
	for i, key := range keys {
		if denials[i] == nil {
			gone[key] = true
		}
	}
	if denial := cmp.Or(denials...); denial != nil {
		r.env.Warn(fmt.Sprintf("%d of %d obsolete objects stay until a later backup may delete them: %v", len(keys)-len(gone), len(keys), denial))
	}
	return gone, nil
}
