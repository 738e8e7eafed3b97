package offline

// This file implements `pawl dump` for an object of a tiered topic. An object describes itself, so its records can be
// exported without the cluster's metadata. It is either a data object, with record batches and their index, or a
// manifest, which lists other objects.

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// objectName matches the last part of an object's key.
var objectName = regexp.MustCompile(`^\d{20}(-\d+){4}-[0-9a-f]{16}$`)

func isObject(path string) bool { return objectName.MatchString(filepath.Base(path)) }

func readObject(path string) (*remotelog.Contents, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, withoutPath(err))
	}
	c, err := remotelog.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: corrupt object: %w", path, err)
	}
	return c, nil
}

// dumpObject verifies an object, and prints its index or the keys that a manifest lists.
func dumpObject(out io.Writer, path string) error {
	c, err := readObject(path)
	if err != nil {
		return err
	}
	w, o := bufio.NewWriter(out), c.Object
	fmt.Fprintf(w, "object log=%s offsets=[%d,%d) level=%d bytes=%d max_timestamp=%d\n", storage.LogID(c.Partition), o.Base, o.Next, o.Level, o.Bytes, o.MaxTimestamp)
	for _, child := range c.Children {
		fmt.Fprintf(w, "lists %s\n", c.Partition.Key(child.ID))
	}
	if c.Index == nil {
		return w.Flush()
	}
	for _, chunk := range c.Index.Chunks {
		fmt.Fprintf(w, "chunk offsets=[%d,%d) pos=%d len=%d max_timestamp=%d\n", chunk.Base, chunk.Next, chunk.Pos, chunk.Bytes, chunk.MaxTimestamp)
	}
	for _, e := range c.Index.Epochs {
		fmt.Fprintf(w, "epoch %d start=%d\n", e.Epoch, e.Start)
	}
	for _, a := range c.Index.Aborted {
		fmt.Fprintf(w, "aborted producer=%d first=%d marker=%d\n", a.Producer, a.First, a.Marker)
	}
	return w.Flush()
}

// exportObject prints the committed records of an object. All its transactions are decided, and a manifest has no
// records.
func (e *exporter) exportObject(path string) error {
	c, err := readObject(path)
	if err != nil {
		return err
	}
	l := &storage.SalvagedLog{ID: storage.LogID(c.Partition)} // only tells exportBatch the partition
	var aborted int64
	for _, b := range c.Batches {
		switch {
		case b.Control():
		case isAborted(c.Index.Aborted, b):
			aborted += int64(b.Count())
		default:
			if err := e.exportBatch(l, b); err != nil {
				return err
			}
		}
	}
	if aborted > 0 {
		fmt.Fprintf(e.warnings, "%s: skipped %d records of aborted transactions\n", path, aborted)
	}
	return nil
}

func isAborted(aborted []remotelog.AbortedTxn, b record.Batch) bool {
	return b.Transactional() && slices.ContainsFunc(aborted, func(a remotelog.AbortedTxn) bool {
		return a.Producer == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Marker
	})
}
