// Package scale tests growing and shrinking a cluster of real processes under load.
package scale
