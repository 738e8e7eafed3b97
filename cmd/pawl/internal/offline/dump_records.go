package offline

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file implements `pawl dump --records`. It reads logs through a salvage plan (storage.Salvage),
// which locates the intact batches of a possibly corrupt directory without changing it. Logs are stored
// under topic ids, so their names come from the catalog, the cluster metadata in the node's metadata log.

// maxPayloadBytes bounds the decompressed records of one batch.
const maxPayloadBytes = 1<<31 - 1

var errIncomplete = errors.New("the export is incomplete, because corrupt or missing data was skipped")

// recordFlags are the flags of `pawl dump --records`.
type recordFlags struct {
	topic            string
	partition        int32 // negative for all
	includeUndecided bool  // include transactions whose outcome is unknown
}

// An exporter prints records as JSON lines, and reports on stderr what it leaves out.
type exporter struct {
	recordFlags
	out        *json.Encoder
	warnings   io.Writer
	catalog    catalog
	incomplete bool // corrupt or missing data was skipped
}

func dumpRecords(a *cli.App, path string, flags recordFlags) error {
	paths, err := splitDirs(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(paths[0])
	if err != nil {
		return fmt.Errorf("%s: %w", paths[0], withoutPath(err))
	}
	out := bufio.NewWriter(a.Out)
	e := &exporter{recordFlags: flags, out: json.NewEncoder(out), warnings: a.Err}
	e.out.SetEscapeHTML(false)
	switch {
	case info.IsDir() && len(paths) == 1 && isSetAsideDir(paths[0]):
		err = e.exportSetAside(paths[0])
	case info.IsDir() || len(paths) > 1:
		err = e.exportDirectories(paths)
	case flags.topic != "" || flags.partition >= 0:
		return cli.Usage("--topic and --partition need a data directory, not a segment")
	case isObject(path):
		err = e.exportObject(path)
	default:
		err = e.exportSegment(path)
	}
	err = errors.Join(err, out.Flush())
	if err == nil && e.incomplete {
		return errIncomplete
	}
	return err
}

// exportDirectories exports the selected logs in the data directories of one node.
func (e *exporter) exportDirectories(paths []string) error {
	dirs, unlock, err := openAll(paths, openForExport)
	if err != nil {
		return err
	}
	defer unlock()
	e.catalog = readCatalog(dirs[0].files)
	if e.catalog.err != nil {
		fmt.Fprintf(e.warnings, "topics are named by their ids, because the metadata log is unreadable: %v\n", e.catalog.err)
	}
	if errors.Is(e.catalog.err, quorum.ErrNoLog) {
		fmt.Fprintln(e.warnings, "if the node has several data directories, list all of them, separated by commas")
	}
	if err := e.resolveTrashedTopic(); err != nil {
		return err
	}
	logs, err := e.findLogs(dirs)
	if err != nil {
		return err
	}
	if e.reportOtherDirs(dirs, logs); len(logs) == 0 && !e.incomplete && (e.topic != "" || e.partition >= 0) {
		return fmt.Errorf("%s has no log that matches --topic and --partition; a topic that is missing from the metadata log, such as one created "+
			"after the backup that it was restored from, appears under its id: run without --topic to see the ids", strings.Join(paths, ","))
	}
	for _, l := range logs {
		if _, err := e.exportLog(l.plan, l.SalvagedLog, ""); err != nil {
			return err
		}
		e.reportMissing(l.SalvagedLog)
	}
	return nil
}

// reportOtherDirs reports the selected replicas that the metadata places in a data directory other than dirs.
func (e *exporter) reportOtherDirs(dirs []directory, logs []foundLog) {
	found := map[storage.LogID]bool{}
	for _, l := range logs {
		found[l.ID] = true
	}
	given := map[metadata.DirID]bool{{}: true} // the zero id stands for the directory with the metadata log
	for _, d := range dirs {
		identity, _, _ := host.CheckIdentity(d.files)
		given[identity.Bytes()] = true
	}
	for p := range e.catalog.image.PartitionsOf(e.catalog.node) {
		if id := (storage.LogID{Topic: p.Topic, Partition: p.Index}); e.isSelected(id) && !found[id] && !given[e.catalog.image.AssignedDir(e.catalog.node, p.Topic, p.Index)] {
			e.incomplete = true
			fmt.Fprintf(e.warnings, "%s: skipped, because it is in another data directory; list all of them, separated by commas\n", e.catalog.partitionName(id))
		}
	}
}

// resolveTrashedTopic makes --topic select the topic in the trash that had its name, unless another has the name now.
func (e *exporter) resolveTrashedTopic() error {
	var names []string
	for t := range e.catalog.image.TrashedAs(e.topic) {
		names = append(names, t.Name)
	}
	switch _, live := e.catalog.image.Topic(e.topic); {
	case len(names) == 0:
	case live:
		fmt.Fprintf(e.warnings, "omitting the deleted topics of that name, which --topic can name too: %s\n", strings.Join(names, ", "))
	case len(names) > 1:
		return fmt.Errorf("the trash has %d topics of that name: give --topic one of %s", len(names), strings.Join(names, ", "))
	default:
		fmt.Fprintf(e.warnings, "topic %s is in the trash, as %s\n", e.topic, names[0])
		e.topic = names[0]
	}
	return nil
}

// reportMissing reports the offsets that the export of a whole log lacks: those that are only in the object store, and
// those that are or may be lost.
func (e *exporter) reportMissing(l *storage.SalvagedLog) {
	if start, end := e.catalog.uploaded(l.ID); start < min(end, l.Start) {
		fmt.Fprintf(e.warnings, "%s: skipped offsets %d-%d, which are not on this disk; their objects are below %s in the object store\n",
			e.catalog.partitionName(l.ID), start, l.Start-1, remotelog.Partition(l.ID).Prefix())
	}
	e.reportLost(l, l.Start, l.End)
	if l.EndUnknown {
		fmt.Fprintf(e.warnings, "%s: the end is unknown: records from offset %d on may be lost\n", e.catalog.partitionName(l.ID), l.End)
	}
}

// foundLog is a log with the plan of its directory.
type foundLog struct {
	*storage.SalvagedLog
	plan     *storage.Salvage
	assigned bool // the metadata names this directory
}

// isPreferredTo chooses between two copies of a log: the one in the assigned directory, or else the one that ends later.
func (l foundLog) isPreferredTo(other foundLog) bool {
	return l.assigned || (!other.assigned && l.End > other.End)
}

// findLogs returns one copy of each selected log. An interrupted move between data directories leaves a log in both.
func (e *exporter) findLogs(dirs []directory) (logs []foundLog, err error) {
	positions := map[storage.LogID]int{} // index in logs
	for i, d := range dirs {
		plan, err := e.planSalvage(d.files, e.isSelected)
		if err != nil && len(dirs) > 1 {
			err = fmt.Errorf("%s: %w", d.path, err)
		}
		if err != nil {
			return nil, err
		}
		identity, _, _ := host.CheckIdentity(d.files) // records are exported without it too
		isMetadataDir := i == 0                       // openAll has put that directory first
		for j := range plan.Logs {
			l := foundLog{SalvagedLog: &plan.Logs[j], plan: plan}
			l.assigned = e.catalog.err == nil && e.catalog.isAssignedTo(l.ID, identity, isMetadataDir)
			index, seen := positions[l.ID]
			if !seen {
				positions[l.ID] = len(logs)
				logs = append(logs, l)
			} else if l.isPreferredTo(logs[index]) {
				logs[index] = l
			}
		}
	}
	return logs, nil
}

// isSelected applies the filters. Internal and deleted topics are exported only if they are named.
func (e *exporter) isSelected(id storage.LogID) bool {
	name := e.catalog.topicName(id)
	switch {
	case e.partition >= 0 && id.Partition != e.partition:
		return false
	case e.topic == "":
		return !metadata.IsInternal(name) && !e.catalog.image.Deleted(id.Topic)
	}
	return e.topic == name || e.topic == hex.EncodeToString(id.Topic[:])
}

// planSalvage locates the intact batches of the selected logs in one directory. It warns if the directory's
// checkpoint or journal is corrupt.
func (e *exporter) planSalvage(fsys vfs.FS, selected func(storage.LogID) bool) (*storage.Salvage, error) {
	plan, err := storage.PlanSalvage(fsys, storage.DefaultConfig(), selected)
	switch {
	case err != nil:
		return nil, err
	case plan.Interrupted:
		return nil, errors.New("a recovery was interrupted: complete it with pawl recover logs")
	case plan.Cause != nil:
		fmt.Fprintf(e.warnings, "corrupt: %v\n", plan.Cause)
	}
	return plan, nil
}

// exportSegment reads a segment with the rest of its log if it can, since the journal may have
// some of its batches, and later segments the markers of its transactions.
func (e *exporter) exportSegment(path string) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	// single presents the file as a data directory with one log, which has only this segment.
	single, err := newSingleSegmentFS(abs)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	// A file in a directory named logs is probably still in its data directory.
	if logs := filepath.Dir(abs); filepath.Base(logs) == "logs" {
		if found, err := e.exportSegmentOf(filepath.Dir(logs), single); found || err != nil {
			return err
		}
	}
	// Fall back to reading the file alone.
	plan, err := storage.PlanSalvage(single, storage.DefaultConfig(), nil)
	if err != nil {
		return err
	}
	l := &plan.Logs[0]
	exported, err := e.exportLog(plan, l, "")
	e.reportLost(l, l.Start, l.End)
	// Corruption at the end of the file leaves no gap between intact batches, so it shows only as bytes that
	// were not read.
	if exported.bytes < single.size && len(l.Lost) == 0 {
		e.incomplete = true
		fmt.Fprintf(e.warnings, "%s: skipped %d corrupt bytes at its end, from offset %d on\n", path, single.size-exported.bytes, l.End)
	}
	return err
}

// exportSegmentOf exports a segment as part of its log in the data directory dir. It reports false if the
// directory is unusable, or the segment is not part of that log.
func (e *exporter) exportSegmentOf(dir string, segment *singleSegmentFS) (found bool, err error) {
	fsys, unlock, err := openForExport(dir)
	if err != nil {
		fmt.Fprintf(e.warnings, "reading only the segment, without its log: %v\n", err)
		return false, nil
	}
	defer unlock()
	e.catalog = readCatalog(fsys)
	plan, err := e.planSalvage(fsys, func(id storage.LogID) bool { return id.String() == segment.logID() })
	if err != nil || len(plan.Logs) == 0 {
		return false, err
	}
	l := &plan.Logs[0]
	exported, err := e.exportLog(plan, l, "logs/"+segment.name)
	if exported.bytes > 0 {
		e.reportLost(l, segment.baseOffset, exported.endOffset)
	}
	return exported.bytes > 0, err
}

// exportedBatches describes the batches that exportLog has read.
type exportedBatches struct {
	bytes     int64         // their total size, including batches that were not printed
	endOffset record.Offset // the first offset of a later segment, or the log end
}

// exportLog prints the records of a log. If segment is not empty, it prints only those of that file, which
// is named relative to the data directory. It leaves out control batches, records below the log start
// offset, aborted transactions and, without --undecided, transactions whose outcome is unknown.
func (e *exporter) exportLog(plan *storage.Salvage, l *storage.SalvagedLog, segment string) (exportedBatches, error) {
	exported := exportedBatches{endOffset: l.End}
	name := e.catalog.partitionName(l.ID)
	// A first pass over the whole log finds the aborted and undecided transactions.
	txns, err := readTxnOutcomes(plan, l)
	if err != nil {
		return exported, err
	}
	var aborted, undecided int64
	err = plan.Batches(l, func(file string, b record.Batch) error {
		// Skip other segments. The first batch after the wanted segment marks the end of its offsets.
		if segment != "" && file != segment {
			if exported.bytes > 0 {
				exported.endOffset = min(exported.endOffset, b.BaseOffset())
			}
			return nil
		}
		exported.bytes += int64(len(b))
		exported.endOffset = l.End
		if b.Control() || b.NextOffset() <= l.Start {
			return nil
		}
		switch {
		case inTransactions(txns.aborted, b):
			aborted += int64(b.Count())
		case !e.includeUndecided && inTransactions(txns.undecided, b):
			undecided += int64(b.Count())
		default:
			return e.exportBatch(l, b)
		}
		return nil
	})
	if aborted > 0 {
		fmt.Fprintf(e.warnings, "%s: skipped %d records of aborted transactions\n", name, aborted)
	}
	if undecided > 0 {
		fmt.Fprintf(e.warnings, "%s: skipped %d records of transactions without a marker; --undecided includes them\n", name, undecided)
	}
	return exported, err
}

func (e *exporter) exportBatch(l *storage.SalvagedLog, b record.Batch) error {
	topic := e.catalog.topicName(l.ID)
	for entry, err := range codec.Records(b, maxPayloadBytes) {
		if err != nil {
			e.incomplete = true
			fmt.Fprintf(e.warnings, "%s: skipped records of the batch at offset %d: %v\n", e.catalog.partitionName(l.ID), b.BaseOffset(), err)
			break
		}
		if entry.Offset < l.Start {
			continue
		}
		r := kgo.Record{Topic: topic, Partition: l.ID.Partition, Offset: int64(entry.Offset),
			Timestamp: time.UnixMilli(int64(entry.Timestamp)), Key: entry.Key, Value: entry.Value}
		for key, value := range entry.Headers() {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(key), Value: value})
		}
		if err := e.out.Encode(recordjson.From(&r)); err != nil {
			return err
		}
	}
	return nil
}

// reportLost reports the lost offsets of a log that overlap [from, to).
func (e *exporter) reportLost(l *storage.SalvagedLog, from, to record.Offset) {
	for _, r := range l.Lost {
		if r.From < to && from < r.To {
			e.incomplete = true
			fmt.Fprintf(e.warnings, "%s: offsets %s are lost\n", e.catalog.partitionName(l.ID), r)
		}
	}
}
