package swarm

// This file gives types to the integer fields of Config that are enumerations or switches.

// Loss says why the lossy topic may lose records.
type Loss int64

// The values of Config.Lossy.
const (
	NoLossyTopic      Loss = iota
	UncleanByConfig        // unclean.leader.election.enable=true
	UncleanByOperator      // an operator requests unclean elections
	Unsynced               // pawl.flush=os
)

// Unclean reports whether the topic has unclean elections.
func (l Loss) Unclean() bool { return l == UncleanByConfig || l == UncleanByOperator }

// LossyTopic returns Lossy.
func (c *Config) LossyTopic() Loss { return Loss(c.Lossy) }

func (c *Config) hasUnsyncedTopic() bool {
	return c.LossyTopic() == Unsynced || c.Load.Unsynced > 0 || c.Cleanup.Topics > 0 && c.Cleanup.Unsynced > 0
}

// GroupProtocol is the protocol of a consumer group's members.
type GroupProtocol int64

// The values of Config.MemberKind.
const (
	ClassicProtocol  GroupProtocol = iota
	ConsumerProtocol               // KIP-848
	MixedProtocols
)

// GroupProtocol returns MemberKind.
func (c *Config) GroupProtocol() GroupProtocol { return GroupProtocol(c.MemberKind) }

// FeatureLevels says which feature levels a cluster has during a run.
type FeatureLevels int64

// The values of Cleanup.Upgrade.
const (
	LatestLevel   FeatureLevels = iota
	UpgradedLevel               // the floor, until an operator raises it
	FloorLevel
)

// FeatureLevels returns Cleanup.Upgrade.
func (c *Config) FeatureLevels() FeatureLevels { return FeatureLevels(c.Cleanup.Upgrade) }

// CorruptsAnyNode reports whether Ruin is set.
func (c *Config) CorruptsAnyNode() bool { return c.Ruin > 0 }

// VoterChurners returns Hasty.
func (c *Config) VoterChurners() int { return int(c.Hasty) }

// ChurnsTopic reports whether Passers is set.
func (c *Config) ChurnsTopic() bool { return c.Passers > 0 }
