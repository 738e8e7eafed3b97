//go:build !unix

package standalone

func descriptorLimit() int { return assumedDescriptorLimit }
