package schemastore

// This file limits the size of the registry and of each subject. Replay never checks a limit.

import (
	"cmp"
	"fmt"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/internal/advice"
)

const (
	// maxStoreBytes bounds the memory of the registry.
	maxStoreBytes = 512 << 20
	// maxSubjectBytes bounds the schemas of one subject. Imports and restores may exceed it.
	maxSubjectBytes = 64 << 20
	// rowBytes is about what an entry needs in the tables, besides its encoded size.
	rowBytes = 192

	makeRoom = "remove unused versions with pawl schema delete SUBJECT --version N --permanent"
)

// checkRoom returns an error unless the registry may grow by addedBytes.
func (s *store) checkRoom(addedBytes int) error {
	if s.sizeBytes+addedBytes > maxStoreBytes {
		return rw.Errorf(rw.NotPermitted, "The registry has reached its limit of %d MiB; %s", maxStoreBytes>>20, makeRoom)
	}
	return nil
}

// checkSubjectRoom returns an error unless a subject may gain a version with a schema.
func (s *store) checkSubjectRoom(subject string, added rw.Schema) error {
	if s.subjects.byName[subject].bytes+int64(added.Size()) > maxSubjectBytes {
		return rw.Errorf(rw.NotPermitted, "Subject '%s' has reached the limit of %d MiB; %s", subject, maxSubjectBytes>>20,
			advice.Sprintf("remove unused versions with `pawl schema delete %s --version N --permanent`", subject))
	}
	return nil
}

// subjectSize counts a subject's versions, and the bytes of the schema of each.
type subjectSize struct {
	subject         string
	versions, bytes int64
}

// percent is the use of the nearer limit.
func (s subjectSize) percent() int64 {
	return max(100*s.versions/rw.MaxVersions, 100*s.bytes/maxSubjectBytes)
}

type subjectSizes struct {
	byName    map[string]subjectSize
	byPercent table[subjectSize] // without those at 0
}

func newSubjectSizes() subjectSizes {
	t := subjectSizes{byName: map[string]subjectSize{}}
	t.byPercent.compare = func(a, b subjectSize) int {
		return cmp.Or(cmp.Compare(a.percent(), b.percent()), cmp.Compare(a.subject, b.subject))
	}
	return t
}

func (t *subjectSizes) add(subject string, versions, bytes int) {
	old := t.byName[subject]
	t.byPercent.remove(old)
	size := subjectSize{subject, old.versions + int64(versions), old.bytes + int64(bytes)}
	t.byName[subject] = size
	if size.versions == 0 {
		delete(t.byName, subject)
	} else if size.percent() > 0 {
		t.byPercent.put(size)
	}
}

// Limits returns the use of the registry, of its fullest subject and of the largest user's share.
func Limits(sh coordination.Shard) []health.Limit {
	s := sh.(*shard).store
	var limits []health.Limit
	add := func(name string, used, limit int64) {
		if used > 0 {
			limits = append(limits, health.Limit{Name: name, Used: used, Max: limit, NextStep: makeRoom})
		}
	}
	add("bytes of the schema registry", int64(s.sizeBytes), maxStoreBytes)
	fullest := s.subjects.byPercent.last()
	add(fmt.Sprintf("bytes of subject %q", fullest.subject), fullest.bytes, maxSubjectBytes)
	add(fmt.Sprintf("versions of subject %q", fullest.subject), fullest.versions, rw.MaxVersions)
	user := s.users.largest()
	add("schema registry bytes of "+user, int64(s.users.bytes[user]), int64(s.shareOf(user)))
	return limits
}
