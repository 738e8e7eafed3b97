// Package limits tests real pawl processes that run out of disk space or file
// descriptors.
package limits
