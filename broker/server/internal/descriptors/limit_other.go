//go:build !unix

package descriptors

// Limit returns a default, because this platform has no RLIMIT_NOFILE.
func Limit() int { return assumedLimit }
