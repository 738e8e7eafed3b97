// Package vfs is the file system interface of storage, implemented by the
// operating system and by the simulator. It also provides a descriptor cache and
// a disk budget.
//
// To write a file back is to send its dirty pages to the device. Unlike a sync,
// that does not make them durable.
package vfs

import (
	"errors"
	"io"
)

// ErrNoSpace means that the file system is full. It is the only write error after which the file is
// still usable, once the caller has truncated it to its previous size. Every FS returns errors that
// match it with errors.Is.
var ErrNoSpace = errors.New("no space left on device")

// File is an open file. One goroutine at a time may write it. Any number may concurrently call
// Sync, or read bytes that were written before their call began.
type File interface {
	io.ReaderAt
	// WriteAt writes all of p at off, which is at most the size: files have no
	// holes. After an error any part of p may be in the file.
	io.WriterAt
	io.Closer
	// Name identifies the file in messages.
	Name() string

	// Truncate shortens the file to size bytes. It never extends it.
	Truncate(size int64) error
	// Sync makes the size and every byte written before the call durable. The name of a new file is
	// durable only after SyncDir. After an error the contents are permanently unknown, even if a
	// second Sync succeeds. An error of Sync therefore never matches ErrNoSpace, although a file
	// system with delayed allocation may run out of space only then.
	Sync() error
	Size() (int64, error)
}

// FS is the file system of a data directory. Names are slash-separated and relative to that
// directory. The error for a missing name matches fs.ErrNotExist.
type FS interface {
	Create(name string) (File, error) // fails with fs.ErrExist if name exists
	Open(name string) (File, error)
	Remove(name string) error
	Rename(from, to string) error      // replaces to, atomically
	Mkdir(name string) error           // succeeds if the directory exists
	List(dir string) ([]string, error) // sorted base names; none if dir is missing
	// SyncDir makes every creation, removal and rename in dir survive a crash.
	SyncDir(dir string) error
	// SyncFiles syncs many files, in any order and possibly in parallel.
	SyncFiles(files []File) error
}
