//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func writeDelegationFixture(t *testing.T, release, name string) {
	root := t.TempDir()
	c := newDelegationCluster(t, release, root, name)
	c.Start()
	c.CreateTopic("journaled", 1, "retention.ms=-1")
	producer, _, err := c.Client().ProducerID(t.Context())
	must(t, err)
	c.produceAt("journaled", producer, 0)
	c.produceAt("journaled", producer, 1)
	c.StopAndCheck()
	segments, err := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "logs", "*.log"))
	if len(segments) != 1 {
		t.Fatalf("segments %v, want one: %v", segments, err)
	}
	synced, err := os.Stat(segments[0])
	must(t, err)

	c.Start()
	c.createUsers()
	token, err := c.saslAdmin(alice).CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(root, "token"), fmt.Appendf(nil, "%s %s", token.TokenID, token.HMAC), 0o600))
	c.run("cluster config --set listener.name.client.max.connections=2000")
	c.run("group config workers --set share.release.backoff.mode=exponential")
	c.produceAt("journaled", producer, 2)
	c.produceAt("journaled", producer, 3)
	c.checkDelegation(root)

	c.killAll()
	must(t, os.Truncate(segments[0], synced.Size())) // as a power cut would
	must(t, os.MkdirAll("testdata/delegation", 0o755))
	writeZip(t, fmt.Sprintf("testdata/delegation/%s.zip", name), root)
}
