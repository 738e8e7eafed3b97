// Package storage keeps partition logs in files. Its functions block, so hosts run them off the event loop, as jobs
// (package storage/job).
//
// All logs share one write-ahead journal, so one sync makes a commit group durable however many logs it appends to.
// Segments are written through the page cache and synced by checkpoints. DESIGN.md describes the parts of a [Store] and
// the commit path, and FORMAT.md every file and the recovery procedure.
//
// # Logs
//
//   - The log writer is the one goroutine at a time that changes logs. Readers use a [View].
//   - A log is a sequence of segments. The last is active and takes the appends; the others are sealed.
//   - A run is the consecutive batches that one entry of a segment's index locates and checksums.
//   - A log's generation is a counter in the names of its new segment files. Each truncation or reset raises it, so
//     that a file never gets different bytes at the same position.
//   - A partition snapshot is the broker's producer state and high watermark at some offset. It is opaque to storage.
//   - The journal is a sequence of groups, each a numbered, atomic write of records. A commit group is the appends that
//     one of them commits.
//   - An append's record holds a copy of its batches, or is an extent, which only locates them in a segment. That
//     segment was synced first, except for an unsynced extent, whose batches a power failure may lose.
//   - A checkpoint describes every log, and recovery replays the journal over it. An incremental one holds only the
//     logs that have changed since the base, a copy of a full one.
//   - A shared part is a piece of a snapshot or of a checkpoint that is named by its contents, so that it is written once.
//
// # Reclaiming space
//
//   - A compacted segment is one that compaction, a repair, a split or a salvage wrote, rather than appends.
//   - A gap batch has offsets but no records. It stands for removed records, so that offsets stay contiguous.
//   - A split frees the space of the deleted records at the start of a log's first segment.
//   - A spare is the file of an expired segment, kept for a later segment to overwrite. The part that is not
//     overwritten yet is the stale tail, and an empty marker file says that there is one.
//
// # Corruption
//
//   - Corruption is wrong bytes or a missing file. A log in which recovery finds it is offline (out of service). It is
//     incomplete if its contents are known and its files only lack bytes.
//   - A stray file is named for an offline log, but is not one of its segments.
//   - A repair replaces the damaged batches of a segment by copies from another replica.
//   - A salvage rebuilds the whole store from what is left of its own files. Its sources are the segments that may
//     hold batches of a log. A batch is stale if a truncation has removed it, although a source still has it.
//   - A salvage mark keeps a log that may have lost records offline, until [Edits.Resume].
//
// Sources: ARIES (PAPERS.md) for journal, checkpoint and replay; KIP-101 for leader epochs.
package storage
