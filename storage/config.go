package storage

import (
	"fmt"
	"strconv"
	"strings"
)

// Config configures a Store. Start from DefaultConfig; the zero value is not valid.
type Config struct {
	// LargeAppend is the number of bytes, per log and commit group, from which batches are synced
	// in their segment instead of being copied to the journal.
	LargeAppend int64
	// JournalFileBytes is the size at which the journal rotates to a new file.
	JournalFileBytes int64
	// JournalGrowBytes is how much of a journal file is preallocated with zeros at a time.
	JournalGrowBytes int64
	// IndexIntervalBytes is the minimum number of bytes per index entry. A data directory keeps the
	// value that it was created with. Kafka: log.index.interval.bytes.
	IndexIntervalBytes int64
	// ExtraJournals is how many journal files are kept for reuse beyond the usual two.
	// Overwriting a file is cheaper than growing a new one.
	ExtraJournals int64
	// ReplaceCorruptQuorum makes Open move a corrupt quorum journal aside and start an empty
	// one. It is for a node that can copy the metadata log from others.
	ReplaceCorruptQuorum bool
	// MaxHeldJournalBytes is how much journal is kept for logs that recovery could not read, so that the next Open
	// can try again. Beyond it they count as corrupt. Zero means DefaultMaxHeldJournalBytes.
	MaxHeldJournalBytes int64
}

// DefaultMaxHeldJournalBytes is the default of Config.MaxHeldJournalBytes.
const DefaultMaxHeldJournalBytes = 4 << 30

// DefaultConfig returns the broker's default storage configuration.
func DefaultConfig() Config {
	return Config{LargeAppend: 128 << 10, JournalFileBytes: 64 << 20, JournalGrowBytes: 256 << 10, IndexIntervalBytes: 4096}
}

// fields pairs every field with its name and range, in printing order.
func (c *Config) fields() []configField {
	return []configField{
		{"large-append", &c.LargeAppend, 1, 1 << 40},
		{"journal-file-bytes", &c.JournalFileBytes, 1 << 10, 1 << 31},
		{"journal-grow-bytes", &c.JournalGrowBytes, 0, 1 << 30},
		{"index-interval-bytes", &c.IndexIntervalBytes, 1, 1 << 30},
		{"extra-journals", &c.ExtraJournals, 0, 1 << 10},
	}
}

type configField struct {
	name     string
	value    *int64
	min, max int64
}

// Validate returns an error that names the first field out of range.
func (c Config) Validate() error {
	for _, f := range c.fields() {
		if *f.value < f.min || *f.value > f.max {
			return fmt.Errorf("storage config: %s=%d, want %d to %d", f.name, *f.value, f.min, f.max)
		}
	}
	return nil
}

// String formats the configuration as name=value pairs separated by spaces.
func (c Config) String() string {
	var out []string
	for _, f := range c.fields() {
		out = append(out, f.name+"="+strconv.FormatInt(*f.value, 10))
	}
	return strings.Join(out, " ")
}
