package zoo

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use IsInternalCheck.
func Inside(check string) bool { return IsInternalCheck(check) }

// Deprecated: Use LoadBaselines.
func Pace(dir string) (map[string]int, error) { return LoadBaselines(dir) }

// Deprecated: Use SaveBaselines.
func SavePace(dir string, seeds map[string]int) error { return SaveBaselines(dir, seeds) }
