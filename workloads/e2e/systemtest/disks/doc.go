// Package disks tests, with real processes, nodes that have several data directories, and the
// procedures of docs/operations/disks.md.
package disks
