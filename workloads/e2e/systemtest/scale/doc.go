// Package scale tests growing and shrinking a cluster of real processes under load, and how its costs grow with its
// partitions and groups.
package scale
