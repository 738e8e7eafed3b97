package operator

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// This file has a source whose ACLs hide topics, groups or schemas from the link. Listings omit them without an error.

const (
	allTopics      = "--topic * --operation Read,DescribeConfigs"
	prefixedTopics = "--topic " + sourceTopic + " --pattern prefixed --operation Read,DescribeConfigs"
	allGroups      = "--group * --operation Describe,DescribeConfigs"
	oneGroup       = "--group " + group + " --operation Describe,DescribeConfigs"
	registryTopic  = "--topic " + metadata.Schemas + " --operation Read"
	seesCluster    = "--cluster --operation Describe"
	listsAllTopics = "--cluster --operation Describe,DescribeConfigs"
)

// linkView has the arguments of pawl acl create for each ACL of the link's user.
type linkView []string

var (
	wholeView    = linkView{allTopics, allGroups, listsAllTopics}
	oneTopicView = linkView{"--topic " + sourceTopic + " --operation Read,DescribeConfigs", registryTopic, allGroups, seesCluster}
	denialView   = linkView{"--topic audit --operation Describe --deny", allTopics, allGroups, seesCluster}
	prefixView   = linkView{prefixedTopics, registryTopic, allGroups, seesCluster}
	oneGroupView = linkView{allTopics, oneGroup}
	// The source begins with one of firstViews, with which a link can be created.
	firstViews = []linkView{wholeView, oneTopicView, prefixView, oneGroupView, {allTopics, allGroups}}
	linkViews  = append([]linkView{wholeView, denialView, {prefixedTopics, allGroups, listsAllTopics}, {allTopics, oneGroup, listsAllTopics}}, firstViews...)
)

// guardSource starts a source with ACLs, and a user for the link.
func (w *world) guardSource(view linkView) {
	require(w.linkSource == nil)
	s := w.newSource(securedSettings...)
	s.guarded = true
	for _, user := range []string{"link", "admin"} {
		<-w.spawn(s.site, command{line: "user create " + user + " --mechanism SCRAM-SHA-256", input: user + "\n"}).done
	}
	w.runOnSource("acl create --principal admin --cluster --topic * --operation All")
	w.registerOnSource("invoice")
	must(os.WriteFile(s.loginFile(), []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=link\nsasl.password=link\n"), 0o600))
	w.runOnSource("group seek %s --topic %s --to 1", batchGroup, sourceTopic)
	w.showToLink(view)
}

func (w *world) showToLink(view linkView) {
	require(w.linkSource.guarded)
	w.runOnSource("acl delete --principal link")
	for _, acl := range view {
		w.runOnSource("acl create --principal link %s", acl)
	}
}

func (s *source) loginFile() string { return filepath.Join(s.dir, "link.properties") }

// linkFlags returns the flags with which a link reaches the source.
func (s *source) linkFlags() string {
	if !s.guarded {
		return "--from " + s.addr(clientPort, 1)
	}
	return "--from " + s.addr(userPort, 1) + " --from-config " + s.loginFile() + " --skip acls,quotas"
}

func TestWhatTheSourceHidesBlocksTheCutover(t *testing.T) {
	for name, test := range map[string]struct {
		view linkView
		want string
	}{
		"no grant": {prefixView, "may match topics that the source hides"},
		"denial":   {denialView, "topic audit: missing permission"},
		"group":    {oneGroupView, "may match groups that the source hides"},
	} {
		t.Run(name, func(t *testing.T) {
			regression(t, func(w *world) {
				w.guardSource(wholeView)
				w.must("link create old " + w.linkSource.linkFlags())
				w.showToLink(test.view)
				w.sleep(copyDelay)
				w.exits(1, "link promote old --timeout 8s", test.want)
				w.showToLink(wholeView)
				w.must("link promote old")
				w.showToLink(test.view)
				w.awaitAlert(health.MirrorIncomplete, "missing permission|hides")
				w.exits(1, "link delete old", "--force")
				w.showToLink(wholeView)
				w.must("link delete old")
			})
		})
	}
}
