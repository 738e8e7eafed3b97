package metadata

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// The per-broker configs that restrict replica placement. As configs they outlive a
// registration, and every release can read their records.
const (
	// CordonConfig is "*" for a broker that takes no new replicas, or lists directories that take none (KIP-1066).
	CordonConfig = "cordoned.log.dirs"
	// RoleConfig is the Role that a node last registered with.
	RoleConfig = "process.roles"
)

// Role restricts what a node does. The zero Role is both broker and controller.
type Role string

const (
	// BrokerRole never votes in the metadata quorum.
	BrokerRole Role = "broker"
	// ControllerRole holds no replicas.
	ControllerRole Role = "controller"
)

// Role returns the role that a node registered with.
func (m Image) Role(node NodeID) Role {
	value, _ := m.BrokerConfig(node, RoleConfig)
	return Role(value)
}

// DedicatedController reports whether a node is hidden from clients and from placement.
// A node with ControllerRole that has replicas remains a broker until it is drained.
func (m Image) DedicatedController(node NodeID) bool {
	if m.Role(node) != ControllerRole {
		return false
	}
	for range m.PartitionsOf(node) {
		return false // it has a replica
	}
	return true
}

// NodeDirsConfig names the config of ControllerStaticConfig in which a node reports its static CordonConfig and, after
// a NUL byte, its log.dirs.
func NodeDirsConfig(n NodeID) string { return "pawl.node.dirs." + strconv.Itoa(int(n)) }

// Cordon returns a node's value of CordonConfig, dynamic or else static, and the log.dirs that it has reported.
func (m Image) Cordon(node NodeID) (value, logDirs string) {
	report, _ := m.BrokerConfig(ControllerStaticConfig, NodeDirsConfig(node))
	value, logDirs, _ = strings.Cut(report, "\x00")
	if dynamic, ok := m.BrokerConfig(node, CordonConfig); ok {
		value = dynamic
	}
	return strings.TrimSpace(value), logDirs
}

// Cordoned reports whether all directories of a broker are cordoned.
func (m Image) Cordoned(node NodeID) bool {
	value, logDirs := m.Cordon(node)
	cordoned := CordonedPaths(value)
	if cordoned == nil || logDirs == "" {
		return value == "*"
	}
	return !slices.ContainsFunc(splitList(logDirs), func(path string) bool { return !slices.Contains(cordoned, path) })
}

// CheckCordon rejects a value of CordonConfig that lists a path which is not among logDirs.
func CheckCordon(value, logDirs string) error {
	for _, path := range CordonedPaths(value) {
		if !slices.Contains(splitList(logDirs), path) {
			return fmt.Errorf("%w: %s: %.200s is not one of the node's log.dirs, which are %s",
				ErrInvalidRequest, CordonConfig, path, logDirs)
		}
	}
	return nil
}

// AcceptsReplicas reports whether a node is registered and may be assigned new replicas.
func (m Image) AcceptsReplicas(node NodeID) bool {
	_, registered := m.Broker(node)
	return registered && !m.Cordoned(node) && !m.DedicatedController(node)
}

// PlacementNodes counts the nodes that accept replicas, in a cluster that will have at least minNodes once
// all have registered. It assumes that those which have yet to register will accept replicas.
func (m Image) PlacementNodes(minNodes int) int {
	nodes := max(minNodes, m.BrokerCount())
	for b := range m.Brokers() {
		if !m.AcceptsReplicas(b.Node) {
			nodes--
		}
	}
	return nodes
}

// CordonedPaths returns the directories that a value of CordonConfig lists, which are none for "*".
func CordonedPaths(value string) []string {
	if value = strings.TrimSpace(value); value == "" || value == "*" {
		return nil
	}
	paths := splitList(value)
	for i := range paths {
		if strings.HasPrefix(paths[i], "/") { // as a node reports its log.dirs on Unix
			paths[i] = path.Clean(paths[i])
		}
	}
	return paths
}

// checkCordonedDirs checks a value of cordoned.log.dirs.
func checkCordonedDirs(value string) error {
	if slices.Contains(CordonedPaths(value), "*") {
		return errors.New("want either * or a list of directories")
	}
	return nil
}
