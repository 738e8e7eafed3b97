// Package disaster tests, with real processes, that a cluster survives damaged, restored and
// lost data directories, and that the procedures of docs/disaster-recovery.md and docs/backup.md work.
package disaster
