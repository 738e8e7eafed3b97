package controller

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

func init() { handleView((*View).ListConfigResources) }

// ListConfigResources lists the resources of the requested types, or of all (KIP-1142).
// Groups are listed if they have overrides. Version 0 lists only client metrics
// subscriptions, of which there are none.
func (v *View) ListConfigResources(req *kmsg.ListConfigResourcesRequest) *kmsg.ListConfigResourcesResponse {
	resp := kmsg.NewPtrListConfigResourcesResponse()
	resp.Version = req.Version
	if req.Version == 0 {
		return resp
	}
	kinds := api.ConfigResourceTypes()
	unsupported := func(t int8) bool { return !slices.Contains(kinds, kmsg.ConfigResourceType(t)) }
	if slices.ContainsFunc(req.ResourceTypes, unsupported) {
		resp.ErrorCode = wire.Code(wire.ErrUnsupportedVersion)
		return resp
	}
	for _, kind := range kinds {
		if len(req.ResourceTypes) > 0 && !slices.Contains(req.ResourceTypes, int8(kind)) {
			continue
		}
		for _, name := range v.configResources(kind) {
			resp.ConfigResources = append(resp.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: int8(kind)})
		}
	}
	return resp
}

func (v *View) configResources(kind kmsg.ConfigResourceType) (names []string) {
	switch kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		return slices.Collect(v.Image.ConfiguredGroups())
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		for b := range v.Image.Brokers() {
			if v.hasListener(b.Node) && !v.Image.DedicatedController(b.Node) {
				names = append(names, strconv.Itoa(int(b.Node)))
			}
		}
	case kmsg.ConfigResourceTypeTopic:
		for t := range v.Image.Topics() {
			names = append(names, t.Name)
		}
	}
	return names
}
