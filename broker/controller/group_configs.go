package controller

import (
	"fmt"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// maxGroupConfigs bounds the number of config overrides of all groups together. Deleting a group does
// not delete its overrides, so they could otherwise accumulate without limit.
const maxGroupConfigs = 100_000

var errNoGroupName = fmt.Errorf("%w: the group name is empty; set defaults for groups in the broker config", metadata.ErrInvalidRequest)

// alterGroup applies ops to a group's config overrides, and adds the resulting records to the draft.
// With replaceAll, overrides that ops do not name are removed.
func (d *draft) alterGroup(name string, ops []configOp, replaceAll bool) error {
	before := d.image.GroupConfigs(name)
	after, err := applyConfigOps(keptConfigs(before, replaceAll, nil), ops, metadata.GroupConfigs())
	if err != nil {
		return err
	}
	if name == "" {
		return errNoGroupName
	}
	if err := metadata.ValidateGroupConfigs(after, d.brokerConfig()); err != nil {
		return err
	}
	if added := len(after) - len(before); added > 0 && d.image.GroupConfigCount()+added > maxGroupConfigs {
		return fmt.Errorf("%w: the cluster has %d group configs, which is the limit; delete unused ones",
			metadata.ErrPolicyViolation, maxGroupConfigs)
	}
	var records []metadata.Record
	name = strings.Clone(name) // the records outlive the request's frame
	diffConfigs(before, after, func(c metadata.Config, unset bool) {
		records = append(records, &metadata.ConfigureGroup{Group: name, Name: c.Name, Value: c.Value, Unset: unset})
	})
	if len(records) == 0 {
		return nil
	}
	return d.addOwned(records...)
}
