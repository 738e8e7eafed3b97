package metadata

import (
	"fmt"
	"strings"
)

// WithDynamic returns the static configuration b with the image's dynamic settings applied (KIP-226):
// those of node, and the cluster-wide defaults. If node is EveryBroker, only the defaults
// apply.
//
// min.insync.replicas must be the same on all brokers, because the controller acts on it. The value that the
// controller has published under the pseudo-node ControllerStaticConfig replaces the static one of b. So does the
// cluster's value of each shared NodeDefault.
func (b BrokerConfig) WithDynamic(image Image, node NodeID) BrokerConfig {
	b.featureLevel = image.FeatureLevel()
	if image.brokerConfigs == nil {
		return b
	}
	b.clusterWide = image.BrokerConfigs(EveryBroker)
	if node >= 0 {
		b.perBroker = image.BrokerConfigs(node)
	}
	if value, ok := image.BrokerConfig(ControllerStaticConfig, MinISRConfig); ok {
		b = b.withStatic(Config{MinISRConfig, value})
	}
	return b.withClusterDefaults(image)
}

// configLayer is one source of broker settings.
type configLayer struct {
	configs []Config
	source  ConfigSource
}

// layers returns the sources in order of precedence, highest first.
func (b BrokerConfig) layers() [4]configLayer {
	return [...]configLayer{
		{b.cluster, FromBroker}, {b.perBroker, FromDynamicBroker}, {b.clusterWide, FromEveryBroker}, {b.static, FromBroker},
	}
}

// ValidateDynamic checks a change of a broker setting at run time. As in Kafka, most
// failures are an ErrInvalidRequest. Node is the broker, or EveryBroker.
func ValidateDynamic(node NodeID, c Config) error {
	if err := checkListenerChange(node, c); err != nil {
		return err
	}
	d, ok := findAlterable(c.Name)
	switch {
	case !ok && !isHostConfig(c.Name):
		return unknownConfig(ErrInvalidRequest, "broker", c.Name, alterableBrokerConfigs)
	case !ok || d.ReadOnly:
		// A name that is not in the table, but passed the case above, is one that the host process reads
		// only at startup, such as a TLS setting.
		return fmt.Errorf("%w: %s cannot be updated dynamically%s", ErrInvalidRequest, c.Name, listenerSpelling(c.Name))
	case node == EveryBroker && isListenerConfig(c.Name):
		return fmt.Errorf("%w: %s cannot be set cluster-wide, only for one broker", ErrInvalidRequest, c.Name)
	case node != EveryBroker && (c.Name == MinISRConfig || c.Name == TrashRetentionConfig):
		return fmt.Errorf("%w: %s is cluster-wide and cannot be set per broker", ErrInvalidConfig, c.Name)
	}
	// Validate returns an ErrInvalidConfig. Keep its text, but replace that error with ErrInvalidRequest.
	if err := d.Validate(c.Value); err != nil {
		return fmt.Errorf("%w: %s", ErrInvalidRequest, strings.TrimPrefix(err.Error(), ErrInvalidConfig.Error()+": "))
	}
	return nil
}

// listenerSpelling returns the end of an error about a misspelled dynamic setting of a listener, or "".
func listenerSpelling(name string) string {
	switch name = strings.ToLower(name); {
	case ListenerConfig(name) != nil:
		return "; write " + name
	case ListenerConfig("listener.name.any."+name) != nil:
		return "; write listener.name.NAME." + name + ", with the listener's name in lower case"
	}
	return ""
}

// isListenerConfig reports whether a setting belongs to the security configuration of listeners.
func isListenerConfig(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") || name == "principal.builder.class"
}
