package examples

import (
	"slices"
	"sync"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

// database stands for a consumer's effects outside Kafka, which survive its crashes.
type database struct {
	mu   sync.Mutex
	rows []pawltest.Record
}

func (db *database) insert(key, value []byte) {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.rows = append(db.rows, pawltest.Record{Key: string(key), Value: string(value)})
}

func (db *database) all() []pawltest.Record {
	db.mu.Lock()
	defer db.mu.Unlock()
	return slices.Clone(db.rows)
}
