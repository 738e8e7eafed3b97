package logdir

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Cordoned reports whether cordoned.log.dirs lists the directory by its path (KIP-1066).
func (d *Dir) Cordoned(image metadata.Image, self metadata.NodeID) bool {
	value, _ := image.BrokerConfig(self, metadata.CordonConfig)
	return slices.Contains(metadata.CordonedPaths(value), d.Path)
}

// CheckCordon rejects a value of cordoned.log.dirs that lists an unknown path, or every directory.
func (s *Set) CheckCordon(value string) error {
	var paths []string
	for _, d := range s.All {
		if !d.MetadataOnly {
			paths = append(paths, d.Path)
		}
	}
	cordoned := metadata.CordonedPaths(value)
	for _, path := range cordoned {
		if !slices.Contains(paths, path) {
			return fmt.Errorf("%w: %.200s is not one of the log.dirs of node %d, which are %s",
				metadata.ErrInvalidRequest, path, s.self, strings.Join(paths, ", "))
		}
	}
	if !slices.ContainsFunc(paths, func(path string) bool { return !slices.Contains(cordoned, path) }) {
		return fmt.Errorf("%w: to cordon every directory, set %s=*", metadata.ErrInvalidRequest, metadata.CordonConfig)
	}
	return nil
}
