package schemastore

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// userShares keeps one user from filling the registry through many subjects. The log does not name authors, so it
// covers the entries that this coordinator has written. A share is a fraction of the free room, and therefore leaves
// room for others even if a user takes another after each failover.
type userShares struct {
	entries map[string]ownedEntry // by record key
	bytes   map[string]int        // by user
}

type ownedEntry struct {
	user  string
	bytes int
}

func newUserShares() userShares { return userShares{map[string]ownedEntry{}, map[string]int{}} }

// shareOf returns a quarter of the room that there would be without a user's entries.
func (s *store) shareOf(user string) int {
	return (maxStoreBytes - s.sizeBytes + s.users.bytes[user]) / 4
}

// chargeUser accounts for the records of a request, or rejects them. A deletion is never rejected, and credits the
// entry's owner.
func (s *store) chargeUser(req *rw.Request, records []coordination.Record) error {
	user := ""
	if req.Op == rw.OpRegister || req.Op == rw.OpSetConfig || req.Op == rw.OpSetMode {
		user = req.User
	}
	growth := 0
	for _, r := range records {
		growth += entryBytes(r) - s.users.entries[string(r.Key)].bytes
	}
	if share := s.shareOf(user); user != "" && growth > 0 && s.users.bytes[user]+growth > share {
		return rw.Errorf(rw.NotPermitted, "%s has reached its limit of %d bytes, a quarter of the registry's free room; %s", user, share, makeRoom)
	}
	for _, r := range records {
		s.users.put(string(r.Key), user, entryBytes(r))
	}
	return nil
}

func entryBytes(r coordination.Record) int {
	if r.Value == nil {
		return 0
	}
	return rowBytes + len(r.Key) + len(r.Value)
}

// put sets the size of an entry, and its owner unless user is empty.
func (u userShares) put(key, user string, bytes int) {
	old := u.entries[key]
	delete(u.entries, key)
	u.bytes[old.user] -= old.bytes
	if u.bytes[old.user] == 0 {
		delete(u.bytes, old.user)
	}
	if user = cmp.Or(user, old.user); user != "" && bytes > 0 {
		u.entries[key] = ownedEntry{user, bytes}
		u.bytes[user] += bytes
	}
}

func (u userShares) largest() (largest string) {
	//pawl:unordered names break ties
	for user, bytes := range u.bytes {
		if bytes > u.bytes[largest] || bytes == u.bytes[largest] && user < largest {
			largest = user
		}
	}
	return largest
}
