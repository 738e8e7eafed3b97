package packaging

import (
	"fmt"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
)

func testCompose(t *testing.T, img image) {
	options, err := cli.NewProjectOptions([]string{repository + "/deploy/compose.yaml"})
	check(t, err)
	project, err := options.LoadProject(t.Context())
	check(t, err)

	var containers []*container
	var network []string
	for _, name := range project.ServiceNames() {
		service := project.Services[name]
		if service.Build.Context != repository || len(service.Command)+len(service.Entrypoint) > 0 {
			t.Fatalf("%s does not run the Dockerfile's command", name)
		}
		c := newContainer(t, img, service.Volumes[0].Target)
		for key, value := range service.Environment {
			c.env = append(c.env, key+"="+*value)
		}
		containers, network = append(containers, c), append(network, name+":", c.ip+":")
		for _, port := range service.Ports {
			network = append(network, port.HostIP+":"+port.Published, fmt.Sprintf("%s:%d", c.ip, port.Target))
		}
	}
	for _, c := range containers {
		c.start(t, network)
	}
	for i, name := range project.ServiceNames() {
		awaitOK(t, containers[i].ip+":9644/ready")
		if out, err := containers[i].command(project.Services[name].HealthCheck.Test[1:]).CombinedOutput(); err != nil {
			t.Fatalf("health check of %s: %v\n%s", name, err, out)
		}
	}
	testRollingRestart(t, containers, network)

	fromHost := strings.NewReplacer(network...).Replace
	consume(t, img.pawl(), fromHost("127.0.0.1:19094"))
	nodes := run(t, "/", img.pawl(), "cluster", "nodes", "--brokers", fromHost("127.0.0.1:19094"))
	for _, published := range []string{"127.0.0.1:19092", "127.0.0.1:19093", "127.0.0.1:19094"} {
		if !strings.Contains(nodes, fromHost(published)) {
			t.Errorf("clients on the host are not sent to %s:\n%s", published, nodes)
		}
	}
}
