package serve

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

var openSettings = []string{"listener.security.protocol.map=CLIENT:PLAINTEXT"}

// startAll starts the voters, and waits until they serve. The result is indexed by node id.
func (s *site) startAll(settings ...string) map[int]*siteNode {
	nodes := map[int]*siteNode{}
	for id := 1; id <= s.voters; id++ {
		nodes[id] = s.mustStart(id, settings...)
	}
	for id := 1; id <= s.voters; id++ {
		if !nodes[id].serves() {
			s.t.Fatalf("node %d does not serve", id)
		}
	}
	return nodes
}

func (s *site) restart(nodes map[int]*siteNode, id int, settings ...string) {
	s.t.Helper()
	nodes[id].stop()
	if nodes[id] = s.mustStart(id, settings...); !nodes[id].serves() {
		s.t.Fatalf("node %d does not serve with %q", id, settings)
	}
}

func (s *site) wantMissingAuthorizer(n *siteNode) {
	s.t.Helper()
	select {
	case <-n.Done():
	case <-time.After(time.Minute):
		s.t.Fatal("the node without an authorizer keeps running")
	}
	if err := n.Wait(); !errors.Is(err, broker.ErrMissingAuthorizer) {
		s.t.Fatalf("the node without an authorizer stopped with %v", err)
	}
}

// awaitUnprotected waits until the health of n has that many problems of the kind, and returns them.
func (s *site) awaitUnprotected(n *siteNode, count int) (problems []health.Problem) {
	s.t.Helper()
	since := time.Now().UnixMilli()
	s.await(fmt.Sprintf("%d nodes are unprotected", count), func() bool {
		status := n.ClusterHealth()
		problems = slices.DeleteFunc(slices.Clone(status.Problems), func(p health.Problem) bool { return p.Kind != health.Unprotected })
		return status.At > since && len(problems) == count
	})
	return problems
}

func (s *site) createACL(n *siteNode) error {
	acl := kadm.NewACLs().Deny("User:mallory").Topics(secretTopic).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	results, err := kadm.NewClient(s.ownClient(n)).CreateACLs(s.t.Context(), acl)
	s.must(err)
	if results[0].Err != nil {
		return fmt.Errorf("%w: %s", results[0].Err, results[0].ErrMessage)
	}
	return nil
}

func TestNodeWithDataAndOpenPeerPortFailsHealth(t *testing.T) {
	for _, remedy := range []string{"PLAINTEXT", "SSL"} {
		inSite(t, 1, func(s *site) {
			c := combination{clients: "SASL_SSL", acls: unset, peers: "PLAINTEXT", httpTLS: unset}
			nodes := s.startAll(c.settings(s)...)
			s.awaitUnprotected(nodes[1], 0)

			c.peers = unset
			s.restart(nodes, 1, c.settings(s)...)
			if p := s.awaitUnprotected(nodes[1], 1)[0]; !strings.Contains(p.NextStep, "CONTROLLER:"+remedy) {
				s.t.Errorf("the next step is %q", p.NextStep)
			}

			c.peers = remedy
			s.restart(nodes, 1, c.settings(s)...)
			s.awaitUnprotected(nodes[1], 0)
		})
	}
}

// One of the nodes is the first to register, and then sees no other.
func TestNewClusterLosesItsNodeWithoutAuthorizer(t *testing.T) {
	secured := append(slices.Clone(openSettings), withAuthorizer)
	for weak := 1; weak <= 3; weak++ {
		inSite(t, 3, func(s *site) {
			nodes := map[int]*siteNode{}
			for id := 1; id <= 3; id++ {
				settings := secured
				if id == weak {
					settings = openSettings
				}
				nodes[id] = s.mustStart(id, settings...)
			}
			s.wantMissingAuthorizer(nodes[weak])
			s.restart(nodes, weak, secured...)
		})
	}
}

func TestRollingRestartTurnsACLsOnAndOff(t *testing.T) {
	on, off := append(slices.Clone(openSettings), withAuthorizer), append(slices.Clone(openSettings), "authorizer.class.name=")
	inSite(t, 3, func(s *site) {
		nodes := s.startAll(openSettings...)
		s.awaitUnprotected(nodes[1], 0)
		s.restart(nodes, 1, on...)
		s.restart(nodes, 2, on...)
		if err := s.createACL(nodes[1]); err == nil || !strings.Contains(err.Error(), "authorizer") {
			s.t.Errorf("an ACL that node 3 would ignore: %v", err)
		}
		s.restart(nodes, 3, on...)
		s.must(s.createACL(nodes[1]))

		nodes[3].stop()
		nodes[3] = s.mustStart(3, openSettings...)
		s.wantMissingAuthorizer(nodes[3])
		s.restart(nodes, 3, off...)
		if p := s.awaitUnprotected(nodes[1], 1)[0]; p.Name() != "node 3" {
			s.t.Errorf("the problem is about %s", p.Name())
		}
		s.restart(nodes, 2, off...)
		s.restart(nodes, 1, off...)
		s.awaitUnprotected(nodes[1], 0)
		s.restart(nodes, 1, openSettings...)
	})
}

func TestACLsWaitForEveryBroker(t *testing.T) {
	on := append(slices.Clone(openSettings), withAuthorizer)
	inSite(t, 1, func(s *site) {
		nodes := s.startAll(openSettings...)
		if nodes[2] = s.mustStart(2, openSettings...); !nodes[2].serves() {
			s.t.Fatal("node 2 does not serve")
		}
		s.restart(nodes, 1, on...)
		if err := s.createACL(nodes[1]); err == nil || !strings.Contains(err.Error(), "node 2 would not enforce") {
			s.t.Errorf("an ACL that node 2 would ignore: %v", err)
		}
		s.restart(nodes, 2, on...)
		s.must(s.createACL(nodes[1]))
	})
}

// The steps are those of the manual. In each, a node that has not taken it yet restarts too.
func TestSecuringARunningCluster(t *testing.T) {
	inSite(t, 3, func(s *site) {
		secure := combination{clients: "SASL_SSL", acls: unset, peers: "SSL", httpTLS: "true"}.settings(s)
		step := func(number, id int) []string {
			if number == 0 {
				return openSettings
			}
			both := []string{fmt.Sprintf("listeners=PLAINTEXT://%s,CLIENT://%s", siteAddr(kafkaPort, 100+id), siteAddr(kafkaPort, id)),
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENT:SASL_SSL,CONTROLLER:SSL"}
			return [][]string{
				slices.Concat(secure, both, []string{"pawl.peer.security.mode=accept"}),
				slices.Concat(secure, both, []string{"pawl.peer.security.mode=connect", withAuthorizer, "super.users=User:admin;User:ANONYMOUS"}),
				slices.Concat(secure, []string{"pawl.peer.security.mode=require", withAuthorizer, "super.users=User:admin"}),
			}[number-1]
		}
		nodes := s.startAll(openSettings...)
		s.awaitUnprotected(nodes[1], 0)
		for number := 1; number <= 3; number++ {
			s.restart(nodes, 1, step(number, 1)...)
			s.restart(nodes, 3, step(number-1, 3)...)
			s.awaitUnprotected(nodes[1], 0)
			s.restart(nodes, 2, step(number, 2)...)
			s.restart(nodes, 3, step(number, 3)...)
			if number == 2 {
				s.must(s.createACL(nodes[1]))
			}
		}
		s.awaitUnprotected(nodes[1], 0)
	})
}

func TestPlaintextLoginIsNotAskedFor(t *testing.T) {
	inSite(t, 1, func(s *site) {
		s.startAll(combination{clients: "SASL_SSL", acls: unset, peers: "SSL", httpTLS: unset}.settings(s)...)
		logIn := func(r *http.Request) { r.Method = http.MethodPost }
		for path, edit := range map[string]func(*http.Request){"/metrics": func(*http.Request) {}, "/api/v1/session": logIn} {
			if status, body := s.get(false, siteAddr(httpPort, 1), path, edit); status != http.StatusForbidden || !strings.Contains(body, "pawl.http.tls=true") {
				s.t.Errorf("%s: %d %s", path, status, body)
			}
		}
	})
}

func TestScraperOnAnotherMachineUsesAnyName(t *testing.T) {
	inSite(t, 1, func(s *site) {
		s.startAll(openSettings...)
		if status, body := s.get(false, siteAddr(httpPort, 1), "/metrics", func(r *http.Request) { r.Host = "pawl.internal" }); status != http.StatusOK {
			s.t.Errorf("%d %s", status, body)
		}
	})
}
