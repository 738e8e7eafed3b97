// Package osmount connects package journaldir to the operating system's directories.
package osmount

import (
	"os"
	"path/filepath"

	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Config returns the Home and Open of the operating system's directory root. files returns the file system of a path.
func Config(root string, files func(path string) vfs.FS) journaldir.Config {
	home := root
	if abs, err := filepath.Abs(home); err == nil {
		home = abs
	}
	if resolved, err := filepath.EvalSymlinks(home); err == nil {
		home = resolved
	}
	return journaldir.Config{Home: home, Open: func(path string) (vfs.FS, error) {
		_, err := os.Stat(path)
		return files(path), err
	}}
}

// New returns the Mount of the operating system's directory root, for a program that opens no store.
func New(root string, files func(path string) vfs.FS) *journaldir.Mount {
	return journaldir.New(files(root), Config(root, files))
}
