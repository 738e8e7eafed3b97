// Package journaldir keeps the journal of a data directory on another volume (pawl.journal.dir).
//
// A Mount is the file system of the data directory, in which the names below journal/ lead to wherever the journal is.
// If that is on a volume, the data directory has a marker: the file journal, in place of the directory. No earlier
// release can open such a data directory.
//
// The marker names a directory of the volume, which every start renames. An empty volume, that of another data
// directory and a snapshot of either side from another run are therefore one case: the journal is lost. Whatever else
// the volume has is left alone.
//
// A lost journal is awaited if the node has started without it. Its marker is then in AwaitedDir.
//
// A journal is borrowed if the data directory is a copy, and the original's marker still names that journal. A borrowed
// journal is copied, and never changed.
//
// storage/FORMAT.md describes the files and the steps of a move.
package journaldir
