package alert

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// maxEntries bounds the log, and with it the notifications that await delivery.
const maxEntries = 512

// Entry is the latest notification about one alert.
type Entry struct {
	health.Alert
	// Version is a hybrid logical clock: the wall clock of the node that created the notification, raised above every
	// version that this node knew.
	Version int64 `json:"version"`
	// Delivered is set once the webhook has accepted the notification.
	Delivered bool `json:"delivered,omitempty"`
}

// id returns the notification's id, which is the same on every node.
func (e *Entry) id() string {
	return fmt.Sprintf("%016x-%d-%s", hash(e.Key()), e.Version, e.State)
}

func (e *Entry) notification() health.Notification {
	return health.Notification{ID: e.id(), Alert: e.Alert}
}

func hash(s string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(s))
	return h.Sum64()
}

// notificationLog records what receivers were told, by alert key. Nodes exchange their logs
// and keep the newer entry, so they converge in any order and without a quorum.
type notificationLog struct {
	entries    map[string]*Entry
	maxVersion int64 // the highest version seen
}

func (l *notificationLog) sortedKeys() []string { return slices.Sorted(maps.Keys(l.entries)) }

// merge stores e and returns true if e is newer than the log's entry for the same alert, or if the log has
// none and has room. If the log already has the same notification, merge only copies its Delivered flag.
func (l *notificationLog) merge(e Entry) bool {
	key := e.Key()
	if old := l.entries[key]; old != nil {
		// Of two entries with the same version the resolved one wins: "resolved" sorts after "firing".
		order := cmp.Or(cmp.Compare(e.Version, old.Version), cmp.Compare(e.State, old.State))
		if order == 0 && e.Delivered {
			old.Delivered = true
		}
		if order <= 0 {
			return false
		}
	} else if len(l.entries) >= maxEntries {
		if evicted := l.evictFor(&e); !evicted {
			return false
		}
	}
	l.entries[key] = &e
	l.maxVersion = max(l.maxVersion, e.Version)
	return true
}

// evictFor makes room for e by removing the oldest resolved entry. It reports false if there is no
// resolved entry, or if e is itself resolved and no newer than that one.
func (l *notificationLog) evictFor(e *Entry) bool {
	var oldest *Entry
	for _, key := range l.sortedKeys() {
		if candidate := l.entries[key]; candidate.State == health.Resolved && (oldest == nil || candidate.Version < oldest.Version) {
			oldest = candidate
		}
	}
	if oldest == nil || e.State == health.Resolved && e.Version <= oldest.Version {
		return false
	}
	delete(l.entries, oldest.Key())
	return true
}

// append records a new notification about a, with a version above all that this node has seen. wall is the
// current time in milliseconds since 1970.
func (l *notificationLog) append(a health.Alert, wall int64) {
	l.merge(Entry{Alert: a, Version: max(l.maxVersion+1, wall)})
}

// digest returns a hash of the log. Nodes compare digests to find out whether to exchange their logs.
func (l *notificationLog) digest() (sum uint64) {
	//pawl:unordered a sum is the same in every order
	for _, e := range l.entries {
		sum += hash(fmt.Sprint(e.Delivered, e.id()))
	}
	return sum
}
