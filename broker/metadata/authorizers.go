package metadata

import "strings"

// AuthorizerConfig is the setting that makes a node enforce ACLs. An empty value says that the node is meant to
// enforce none, whatever the others do.
const AuthorizerConfig = "authorizer.class.name"

// Authorizers returns the nodes that have reported an authorizer, and the unfenced brokers that have reported none.
// A node that is only a controller serves no clients, and so needs none.
func (m Image) Authorizers() (enforcing, lacking []NodeID) {
	for b := range m.Brokers() {
		report, hasReported := m.BrokerConfig(ControllerStaticConfig, NodeDefaultsConfig(b.Node))
		switch {
		case strings.Contains(report, ";"+AuthorizerConfig+"="):
			enforcing = append(enforcing, b.Node)
		case hasReported && !b.Fenced && m.Role(b.Node) != ControllerRole:
			lacking = append(lacking, b.Node)
		}
	}
	return enforcing, lacking
}
