package monitor

import (
	"fmt"
	"strings"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// differingDefaults reports each static setting that affects data and differs between nodes, unless a cluster-wide
// value replaces it.
func differingDefaults(image metadata.Image) (problems []health.Problem) {
	for _, d := range image.NodeDefaults() {
		if _, replaced := image.BrokerConfig(metadata.EveryBroker, d.Name); replaced || len(d.Values) < 2 {
			continue
		}
		var values []string
		for i, value := range d.Values {
			values = append(values, fmt.Sprintf("%q on %s", value, formatNodes(d.Nodes[i])))
		}
		p := health.Problem{
			Kind:     health.DefaultsDiffer,
			Text:     fmt.Sprintf("the nodes' static %s differs: %s", d.Name, strings.Join(values, ", ")),
			Cause:    "which value applies depends on the node that leads the partition or is the controller",
			NextStep: "give all nodes the same value and restart them",
		}
		if d.Shared {
			p.Cause = fmt.Sprintf("until they agree, every node applies %q, which keeps the most", d.Safest)
		}
		if !d.ReadOnly && image.CheckBrokerConfigLevel(d.Name) == nil {
			p.NextStep += fmt.Sprintf(", or run pawl cluster config --set %s=%s", d.Name, d.Safest)
		}
		problems = append(problems, p)
	}
	return problems
}
