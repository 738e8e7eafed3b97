package swarm

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ExcessiveDrift.
const Beyond = ExcessiveDrift

// Deprecated: Use MaxNodes.
const MostNodes = MaxNodes

// Deprecated: Use HealPeriod.
const Respite = HealPeriod

// Deprecated: Use Tolerates.
func (c *Config) Bears(f Fault, node int64) bool { return c.Tolerates(f, node) }

// Deprecated: Use WithSettingsFrom.
func (c Config) Like(other Config, names []string) Config { return c.WithSettingsFrom(other, names) }

// Deprecated: Use DifferingSettings.
func (c Config) Unlike(other Config) []string { return c.DifferingSettings(other) }
