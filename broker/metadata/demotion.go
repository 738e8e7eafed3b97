package metadata

import "strconv"

// demotedConfig holds the id of the demoted broker. It is stored as a config of the pseudo-node ControllerStaticConfig,
// which only the controller writes, so it outlives registrations and AlterConfigs cannot change it.
const demotedConfig = "pawl.demoted.broker"

// Demoted returns the broker that avoids leadership because it is degrading, or NoNode.
func (m Image) Demoted() NodeID {
	if value, ok := m.BrokerConfig(ControllerStaticConfig, demotedConfig); ok {
		if node, err := strconv.ParseInt(value, 10, 32); err == nil {
			return NodeID(node)
		}
	}
	return NoNode
}

// DemotionRecord returns the record that makes a broker, or NoNode, the demoted one.
func DemotionRecord(node NodeID) Record {
	if node == NoNode {
		return &ConfigureBroker{Node: ControllerStaticConfig, Name: demotedConfig, Unset: true}
	}
	return &ConfigureBroker{Node: ControllerStaticConfig, Name: demotedConfig, Value: strconv.Itoa(int(node))}
}
