package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

const threeVoters = "compose-cluster-combined-plaintext"

func TestAnyTextIsAClusterID(t *testing.T) {
	id := `../my cluster/<b>"$x"\#=` + strings.Repeat("é", 115)
	e := loadExample(t, threeVoters)
	for _, n := range e.nodes {
		n.lines = append(n.lines, "CLUSTER_ID="+id, "PAWL_JOURNAL_DIR=/tmp/journals")
	}
	e.startAll()
	e.restart(e.nodes[0])
	e.awaitOneCluster()
}

// Releases before 0.7.0 ignored a CLUSTER_ID that is no UUID, and derived the id from the voters.
func TestEmptyNodeThatStartsFirstJoinsItsCluster(t *testing.T) {
	for name, original := range map[string]string{"derived id": "", "proposed id": "my-cluster"} {
		t.Run(name, func(t *testing.T) {
			e := loadExample(t, threeVoters)
			for _, n := range e.nodes {
				n.lines = append(n.lines, "CLUSTER_ID="+original)
			}
			e.startAll()
			for _, n := range e.nodes {
				e.check(n.cmd.Process.Kill())
				n.cmd.Wait()
			}
			replaced := e.nodes[2]
			replaced.dir, replaced.lines = t.TempDir(), append(replaced.lines, "CLUSTER_ID=my-cluster")
			e.start(replaced)
			e.await(func() error {
				if !strings.Contains(replaced.out.text(), "refused") {
					return errors.New("the empty node has not yet found a voter down")
				}
				return nil
			})
			e.start(e.nodes[0])
			e.start(e.nodes[1])
			e.awaitReady(replaced)
			e.awaitOneCluster()
		})
	}
}

func TestOnlyStaticSettingsUseConfigProviders(t *testing.T) {
	const key, reference = "metric.reporters", "${env:SECRET}"
	e := loadExample(t, "compose-single-node-plaintext")
	n := e.nodes[0]
	n.lines = append(n.lines, "SECRET=hunter2", "broker.rack="+reference, "config.providers=env",
		"config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider")
	e.startAll()
	admin := kadm.NewClient(e.client(n))
	_, err := admin.AlterBrokerConfigs(e.ctx, []kadm.AlterConfig{{Name: key, Value: new(reference)}}, 1)
	e.check(err)
	described, err := admin.DescribeBrokerConfigs(e.ctx, 1)
	e.check(err)
	values := map[string]string{}
	for _, c := range described[0].Configs {
		values[c.Key] = c.MaybeValue()
	}
	if got := values["broker.rack"]; got != "hunter2" {
		t.Errorf("the static setting is %q, want the variable's value", got)
	}
	if got := values[key]; got != reference {
		t.Errorf("the dynamic setting is %q, want the literal reference", got)
	}
}
