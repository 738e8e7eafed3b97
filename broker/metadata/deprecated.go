package metadata

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ControllerStaticConfig.
const OwnFile = ControllerStaticConfig

// Deprecated: Use DescribeClusterDefaults.
func (b BrokerConfig) DescribeEvery() []ConfigValue { return b.DescribeClusterDefaults() }

// Deprecated: Use StaticValue.
func (b BrokerConfig) Given(name string) (value string, ok bool) { return b.StaticValue(name) }

// Deprecated: Use WithDynamic.
func (b BrokerConfig) On(image Image, node NodeID) BrokerConfig { return b.WithDynamic(image, node) }

// Deprecated: Use WithOffset.
func (m Image) At(offset Offset) Image { return m.WithOffset(offset) }
