package logdir

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Cordoned reports whether cordoned.log.dirs lists the directory by its path (KIP-1066).
func (d *Dir) Cordoned(image metadata.Image, self metadata.NodeID) bool {
	value, _ := image.Cordon(self)
	return slices.Contains(metadata.CordonedPaths(value), d.Path)
}
