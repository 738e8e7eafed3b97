package console

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// This file has the endpoints that list the configuration of a topic or a node. The seed broker of
// r.client is the local node.

type configEntry struct {
	Name      string  `json:"name"`
	Value     *string `json:"value"`
	Source    string  `json:"source"`
	Sensitive bool    `json:"sensitive"`
	Doc       *string `json:"doc"`
}

func getTopicConfigs(r *request) (any, error) {
	t, err := r.authorizedTopic(opDescribeConfigs)
	if err != nil {
		return nil, err
	}
	return fetchConfigs(r, r.client.SeedBrokers()[0], kmsg.ConfigResourceTypeTopic, t.Name)
}

func getNodeConfigs(r *request) (any, error) {
	id, err := strconv.ParseInt(r.pathValue("node"), 10, 32)
	_, ok := r.image.Broker(metadata.NodeID(id))
	if err != nil || !ok {
		return nil, access.Errorf(http.StatusNotFound, "node %q is not registered", r.pathValue("node"))
	}
	node := r.client.Broker(int(id))
	if metadata.NodeID(id) == r.node.Identity().Node {
		node = r.client.SeedBrokers()[0] // Metadata responses omit a fenced node or a dedicated controller
	}
	return fetchConfigs(r, node, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)))
}

// fetchConfigs asks node for the configuration of one resource. It sends DescribeConfigs instead of reading
// the metadata image, so that secrets are redacted in one place.
func fetchConfigs(r *request, node kmsg.Requestor, kind kmsg.ConfigResourceType, name string) ([]configEntry, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeDocumentation = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	resp, err := req.RequestWith(r.ctx, node)
	if err != nil {
		return nil, fmt.Errorf("describe configs: %w", err)
	}
	entries := []configEntry{}
	for _, resource := range resp.Resources {
		if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
			return nil, fmt.Errorf("describe configs: %w", err)
		}
		for _, c := range resource.Configs {
			entries = append(entries, configEntry{
				Name:      c.Name,
				Value:     c.Value,
				Source:    c.Source.String(),
				Sensitive: c.IsSensitive,
				Doc:       c.Documentation,
			})
		}
	}
	return entries, nil
}
