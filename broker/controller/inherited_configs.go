package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// checkInheritedConfigs rejects a change of broker configs after which a topic that inherits them would break a rule
// between its settings. A topic that breaks one already, as static defaults can cause, does not block the change.
func (d *draft) checkInheritedConfigs(node metadata.NodeID, records []metadata.Record) error {
	// All defaults that take part in such a rule have this prefix.
	if !slices.ContainsFunc(records, func(r metadata.Record) bool { return strings.HasPrefix(r.(*metadata.ConfigureBroker).Name, "log.") }) {
		return nil
	}
	next, _, err := metadata.Apply(d.image, d.image.Offset(), records)
	if err != nil {
		return err
	}
	check := func(t *metadata.Topic, b metadata.BrokerConfig) error {
		_, err := metadata.ValidateTopicConfigs(t.Configs, b)
		return cmp.Or(err, metadata.CheckTiering(t.Name, t.Configs, t.Configs, b))
	}
	before, after := d.cfg.Broker.WithDynamic(d.image, node), d.cfg.Broker.WithDynamic(next, node)
	for t := range next.AllTopics() {
		if err := check(t, after); err != nil && check(t, before) == nil {
			if t.Trash.Deletion > 0 {
				return fmt.Errorf("%w; topic %s in the trash would inherit that, so first purge or undelete it", err, t.OriginalName())
			}
			return fmt.Errorf("%w; topic %s would inherit that, so first give it a value of its own", err, t.Name)
		}
	}
	return nil
}
