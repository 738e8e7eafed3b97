//go:build upgrade

package upgrade

import (
	"cmp"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// buildRelease returns the release's binary and the level at which it bootstraps a cluster.
func buildRelease(t *testing.T) (string, metadata.FeatureLevel) {
	source := os.Getenv("RELEASE_SOURCE")
	if source == "" {
		t.Fatal("RELEASE_SOURCE must name the source tree of a release; use `make upgrade`")
	}
	binary := testcluster.Build(t, source)
	c := testcluster.New(t, binary, 1)
	c.Start()
	c.CreateTopic("probe", 1) // follows the level in the metadata log
	level, err := finalizedLevel(t, c, c.Nodes[0])
	must(t, err)
	c.Nodes[0].Stop()
	t.Logf("the release is at level %d", level)
	return binary, level
}

// createUsers creates the users and ACLs that awaitAccess expects, and quotas too high
// to throttle a test. It also creates and deletes one of each.
func (c *cluster) createUsers() {
	t, ctx, admin := c.t, c.t.Context(), kadm.NewClient(c.Client())
	defer admin.Close()
	created, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: alice.User, Password: alice.Pass, Mechanism: kadm.ScramSha512, Iterations: 4096},
		{User: bob.User, Password: bob.Pass, Mechanism: kadm.ScramSha256, Iterations: 8192},
		{User: carol.User, Password: carol.Pass, Mechanism: kadm.ScramSha512, Iterations: 4096},
	})
	must(t, cmp.Or(err, created.Error()))
	deleted, err := admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: carol.User, Mechanism: kadm.ScramSha512}}, nil)
	must(t, cmp.Or(err, deleted.Error()))

	literal := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral) }
	revoked := literal().Allow("User:bob").AllowHosts("*").Topics("other").Operations(kadm.OpRead)
	for _, acls := range []*kadm.ACLBuilder{
		literal().Allow("User:alice").Topics("*").Groups("*").TransactionalIDs("*").Clusters().Operations(kadm.OpAll),
		kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed).Deny("User:alice").Topics("secret").Operations(kadm.OpAll),
		literal().Allow("User:bob").AllowHosts("127.0.0.1").Topics("public").Operations(kadm.OpRead),
		revoked,
	} {
		results, err := admin.CreateACLs(ctx, acls)
		must(t, err)
		for _, r := range results {
			must(t, r.Err)
		}
	}
	results, err := admin.DeleteACLs(ctx, revoked)
	must(t, err)
	must(t, results[0].Err)

	user := kadm.ClientQuotaEntity{{Type: "user", Name: &alice.User}}
	for _, entry := range []kadm.AlterClientQuotaEntry{
		{Entity: user, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100 << 20}, {Key: "request_percentage", Value: 900}}},
		{Entity: user, Ops: []kadm.AlterClientQuotaOp{{Key: "request_percentage", Remove: true}}},
		{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 200 << 20}}},
	} {
		altered, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
		must(t, err)
		must(t, altered[0].Err)
	}
	c.awaitAccess()
}
