//go:build interop

package interop

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestConfigsTool runs kafka-configs for each type of resource. TestSecurityTools covers
// users and clients.
func TestConfigsTool(t *testing.T) {
	c := testcluster.New(t, binary, 3)
	c.Start()
	c.CreateTopic("orders", 1)
	sh := toolShell{t: t, jvm: startToolJVM(t), bootstrap: "--bootstrap-server " + strings.Join(c.Addrs(), ",")}

	sh.await("configs --describe --all --topic orders", "retention.ms=604800000")
	sh.run("configs --alter --topic orders --add-config retention.ms=-1,remote.log.copy.disable=false,cleanup.policy=[compact,delete]", "Completed")
	sh.await("configs --describe --topic orders", "cleanup.policy=compact,delete .* remote.log.copy.disable=false .* retention.ms=-1")
	sh.fail("configs --alter --topic orders --add-config retension.ms=1", `did you mean retention.ms\?`)

	sh.run("configs --alter --group billing --add-config consumer.session.timeout.ms=50000", "Completed")
	sh.await("configs --describe --group billing", "consumer.session.timeout.ms=50000")
	sh.await("configs --describe --entity-type groups", "billing .* consumer.session.timeout.ms=50000")
	sh.fail("configs --alter --group billing --add-config consumer.session.timeout.ms=1", "want 45000 to 60000")
	sh.await("configs --alter --group billing --delete-config consumer.session.timeout.ms", "Completed")

	sh.run("configs --alter --broker-logger 2 --add-config root=DEBUG", "Completed")
	sh.run("configs --describe --broker-logger 2", "root=DEBUG")
	sh.run("configs --describe --broker-logger 1", "root=INFO")

	sh.run("configs --alter --broker 2 --add-config max.connections=500,num.replica.fetchers=2", "Completed")
	sh.run("configs --alter --broker-defaults --add-config max.connections=400", "Completed")
	sh.await("configs --describe --broker 2", "DYNAMIC_BROKER_CONFIG:max.connections=500, DYNAMIC_DEFAULT_BROKER_CONFIG:max.connections=400")
	sh.fail("configs --alter --broker 2 --add-config node.id=7", "cannot be updated dynamically")

	sh.fail("configs --alter --client-metrics all --add-config metrics=*", "collects no client metrics")
}
