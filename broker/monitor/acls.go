package monitor

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// unenforcedACLs reports the brokers that ignore ACLs which other nodes enforce.
func unenforcedACLs(image metadata.Image) (problems []health.Problem) {
	enforcing, lacking := image.Authorizers()
	if len(enforcing) == 0 || image.ACLs().Len() == 0 {
		return nil
	}
	for _, node := range lacking {
		problems = append(problems, health.Problem{
			Kind: health.Unprotected, Resource: nodeResource(node), Text: "it serves clients that the ACLs deny",
			Cause:    "it has no " + metadata.AuthorizerConfig,
			NextStep: fmt.Sprintf("give it the authorizer settings of node %d, and restart it", enforcing[0]),
		})
	}
	return problems
}
