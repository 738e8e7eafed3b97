package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// rootLogger is the name of a node's only logger (KIP-412).
const rootLogger = "root"

// describeLoggers returns the level of the root logger. node is the resource name, which must be this
// node's id.
func (v *View) describeLoggers(node string) ([]metadata.ConfigValue, error) {
	if err := v.checkSelf(node); err != nil {
		return nil, err
	}
	def := &metadata.ConfigDef{Name: rootLogger}
	return []metadata.ConfigValue{{Def: def, Value: v.LogLevel, Source: metadata.ConfigSource(kmsg.ConfigSourceDynamicBrokerLoggerConfig)}}, nil
}

// AlteredLogLevel returns the log level of this node after the changes of a
// BROKER_LOGGER resource.
func (v *View) AlteredLogLevel(r *kmsg.IncrementalAlterConfigsRequestResource) (level string, err error) {
	if err := checkConfigOps(incrementalOps(r)); err != nil {
		return "", err
	}
	if err := v.checkSelf(r.ResourceName); err != nil {
		return "", err
	}
	level = v.LogLevel
	for _, c := range r.Configs {
		switch {
		case c.Op != kmsg.IncrementalAlterConfigOpSet && c.Op != kmsg.IncrementalAlterConfigOpDelete:
			return "", fmt.Errorf("%w: a log level is not a list", metadata.ErrInvalidRequest)
		case c.Name != rootLogger:
			return "", fmt.Errorf("%w: unknown logger %q; pawl has only %s", metadata.ErrInvalidConfig, c.Name, rootLogger)
		case c.Op == kmsg.IncrementalAlterConfigOpDelete:
			return "", fmt.Errorf("%w: the level of the %s logger cannot be removed", metadata.ErrInvalidRequest, rootLogger)
		}
		if level, err = metadata.ParseLogLevel(*c.Value); err != nil {
			return "", err
		}
	}
	return level, nil
}
