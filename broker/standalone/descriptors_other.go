//go:build !unix

package standalone

// descriptorLimit returns a default, because this platform has no RLIMIT_NOFILE.
func descriptorLimit() int { return assumedDescriptorLimit }
