package simdisk

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ClearFaults.
func (d *Disk) Calm() { d.ClearFaults() }

// Deprecated: Use Evictions.
func (d *Disk) Drops() int64 { return d.Evictions() }

// Deprecated: Use SyncedBeforeLast.
func (d *Disk) Followed(name string, pos int64) bool { return d.SyncedBeforeLast(name, pos) }

// Deprecated: Use CutPowerAt.
func (d *Disk) SetFuse(n int64, seed uint64) { d.CutPowerAt(n, seed) }

// Deprecated: Use MisdirectWrite.
func (d *Disk) Stray(name string, pos int64, from string, fromPos int64) bool {
	return d.MisdirectWrite(name, pos, from, fromPos)
}
