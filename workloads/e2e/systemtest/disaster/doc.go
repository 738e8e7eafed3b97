// Package disaster tests, with real processes, that a cluster survives damaged, restored and
// lost data directories, and that the procedures of docs/operations/disaster-recovery.md and docs/operations/backup.md work.
package disaster
