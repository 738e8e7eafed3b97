//go:build !linux

package standalone

import "time"

func birthTime(string) time.Time { return time.Time{} }
