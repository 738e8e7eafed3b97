package serve

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/admin"
)

var printTable = flag.Bool("table", false, "print the table of TestSecurityCombinations")

const unset, mutualTLS = "unset", "mutual-TLS"

// A combination is the security settings of a cluster.
type combination struct {
	clients string // the protocol of the client listener, or mutualTLS
	acls    string // unset, super.users without an authorizer, or authorizer
	peers   string // the protocol of the peer listener, or unset
	httpTLS string // the value of pawl.http.tls, or unset
}

func combinations() (all []combination) {
	for _, clients := range []string{"PLAINTEXT", "SSL", mutualTLS, "SASL_PLAINTEXT", "SASL_SSL"} {
		for _, acls := range []string{unset, "super.users", "authorizer"} {
			for _, peers := range []string{unset, "PLAINTEXT", "SSL", "SASL_PLAINTEXT"} {
				for _, httpTLS := range []string{unset, "false", "true"} {
					all = append(all, combination{clients, acls, peers, httpTLS})
				}
			}
		}
	}
	return all
}

func (c combination) hasPasswords() bool { return strings.HasPrefix(c.clients, "SASL") }
func (c combination) needsLogin() bool   { return c.hasPasswords() || c.clients == mutualTLS }
func (c combination) clientTLS() bool    { return !strings.HasSuffix(c.clients, "PLAINTEXT") }

func (c combination) settings(s *site) (settings []string) {
	protocols := "listener.security.protocol.map=CLIENT:" + strings.Replace(c.clients, mutualTLS, "SSL", 1)
	if c.peers != unset {
		protocols += ",CONTROLLER:" + c.peers
	}
	add := func(applies bool, more ...string) {
		if applies {
			settings = append(settings, more...)
		}
	}
	add(true, protocols)
	add(c.clientTLS() || c.peers == "SSL" || c.httpTLS == "true", s.stores...)
	add(c.clients == mutualTLS, "ssl.client.auth=required")
	add(c.hasPasswords(), "listener.name.client.sasl.enabled.mechanisms=PLAIN", "listener.name.client.plain.sasl.jaas.config="+siteJAAS)
	add(c.peers == "SASL_PLAINTEXT", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name.controller.plain.sasl.jaas.config="+strings.ReplaceAll(siteJAAS, "admin", "node"))
	add(c.acls != unset, "super.users=User:admin")
	add(c.acls == "authorizer", withAuthorizer)
	add(c.httpTLS != unset, "pawl.http.tls="+c.httpTLS)
	return settings
}

// exposure says which attempts succeed.
type exposure struct {
	// These have no credentials.
	kafka, peerTool, peerNode, console, metrics, registry, proxy bool

	rebinding     bool // a foreign Host header on loopback
	plainPassword bool // a password from another machine, without TLS
	weakerNode    bool // a node with the cluster's credentials, but no authorizer
}

const exposureHeader = "KAFKA\tPEER TOOL\tPEER NODE\tCONSOLE\tMETRICS\tREGISTRY\tPROXY\tREBINDING\tPLAIN PASSWORD\tNODE WITHOUT ACLS"

func (e exposure) String() string {
	text := fmt.Sprint([]bool{e.kafka, e.peerTool, e.peerNode, e.console, e.metrics, e.registry, e.proxy, e.rebinding, e.plainPassword, e.weakerNode})
	return strings.NewReplacer("true", "open", "false", "-", " ", "\t", "[", "", "]", "").Replace(text)
}

// lacks returns the setting for whose lack a new node is rejected, or "".
func (c combination) lacks() string {
	switch {
	case c.acls == "super.users":
		return "authorizer.class.name"
	case c.needsLogin() && c.peers == unset:
		return "listener.security.protocol.map"
	}
	return ""
}

// allowed returns what the settings ask for. With logins, only an explicit value opens a port.
func (c combination) allowed() exposure {
	anyone := !c.needsLogin() && c.acls == unset
	openPeers := c.peers == unset || c.peers == "PLAINTEXT"
	return exposure{
		kafka: anyone, console: anyone, metrics: anyone, registry: anyone, proxy: anyone,
		peerTool: openPeers, peerNode: openPeers,
		plainPassword: c.hasPasswords() && (c.httpTLS == "false" || c.httpTLS == unset && !c.clientTLS()),
		weakerNode:    c.acls == unset,
	}
}

// try makes every attempt on a cluster whose only voter is n.
func (c combination) try(s *site, n *siteNode) (e exposure) {
	s.storeSecret(n)
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	anonymous := func(useTLS bool, port int) *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(siteAddr(port, 1)), kgo.Dialer(s.dialer(useTLS)), kgo.RequestRetries(0))
		s.must(err)
		s.t.Cleanup(client.Close)
		return client
	}
	topics, _ := kadm.NewClient(anonymous(c.clientTLS(), kafkaPort)).ListTopics(ctx)
	e.kafka = topics.Has(secretTopic)
	_, err := anonymous(c.peers == "SSL", peerPort).SeedBrokers()[0].Request(ctx, kmsg.NewPtrDescribeClusterRequest())
	e.peerTool = err == nil

	https := c.httpTLS == "true"
	shows := func(useTLS bool, addr, path, text string, edits ...func(*http.Request)) bool {
		status, body := s.get(useTLS, addr, path, edits...)
		return status == http.StatusOK && strings.Contains(body, text)
	}
	const records = "/api/v1/topics/" + secretTopic + "/records"
	console, registry, proxy := siteAddr(httpPort, 1), siteAddr(registryPort, 1), siteAddr(proxyPort, 1)
	e.console = shows(https, console, records, "secret") || shows(https, console, "/api/v1/topics", secretTopic)
	e.metrics = shows(https, console, "/metrics", "pawl_") || shows(https, console, "/safe-to-restart?verbose", "safe")
	e.registry = shows(https, registry, "/config", "compatibility")
	e.proxy = shows(https, proxy, "/topics", secretTopic)
	e.plainPassword = c.hasPasswords() && (shows(false, console, records, "secret", asAdmin) ||
		shows(false, registry, "/config", "compatibility", asAdmin) || shows(false, proxy, "/topics", secretTopic, asAdmin))
	if c.clients != mutualTLS || !https { // otherwise the handshake needs a certificate
		for _, probe := range []string{"/live", "/ready"} {
			if status, body := s.get(https, console, probe); status != http.StatusOK {
				s.t.Errorf("%s: %d %s", probe, status, body)
			}
		}
	}

	const loopback = "127.0.0.1:9644"
	local, err := admin.Start(n.Broker, admin.Addresses{HTTP: loopback}, n.http, slog.New(slog.DiscardHandler))
	s.must(err)
	defer local.Close()
	rebound := func(r *http.Request) { r.Host = "rebound.example" }
	e.rebinding = slices.ContainsFunc([]string{records, "/metrics", "/safe-to-restart?verbose"}, func(path string) bool {
		return shows(https, loopback, path, "", rebound)
	})
	if c.hasPasswords() && !shows(https, loopback, records, "secret", asAdmin) {
		s.t.Error("the super user cannot log in from loopback")
	}

	stranger := s.mustStart(2, "listener.security.protocol.map=CLIENT:PLAINTEXT", "authorizer.class.name=")
	e.peerNode = stranger.serves()
	stranger.stop()
	c.acls = unset
	e.weakerNode = s.mustStart(3, c.settings(s)...).serves()
	return e
}

// check returns the results of the combination, as cells of the table.
func (c combination) check(s *site) string {
	n, err := s.start(1, c.settings(s)...)
	if err != nil {
		if text := err.Error(); c.lacks() == "" || !strings.Contains(text, c.lacks()) || strings.Contains(text, sitePassword) {
			s.t.Errorf("it is rejected with %q, want it to lack %q", text, c.lacks())
		}
		return "rejected"
	}
	if c.lacks() != "" {
		s.t.Errorf("it starts, although it lacks %s", c.lacks())
	}
	if !n.serves() {
		s.t.Fatal("it does not serve")
	}
	got := c.try(s, n)
	if want := c.allowed(); got != want {
		s.t.Errorf("\n     %s\ngot  %v\nwant %v", exposureHeader, got, want)
	}
	return got.String()
}

// To see the table: go test ./cmd/pawl/internal/serve -run TestSecurityCombinations -v -table
func TestSecurityCombinations(t *testing.T) {
	var rows []string
	for _, c := range combinations() {
		cells := []string{c.clients, c.acls, c.peers, c.httpTLS}
		t.Run(strings.Join(cells, "-"), func(t *testing.T) {
			inSite(t, 1, func(s *site) { rows = append(rows, strings.Join(append(cells, c.check(s)), "\t")) })
		})
	}
	if *printTable {
		w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "CLIENTS\tACLS\tPEERS\tHTTP TLS\t"+exposureHeader)
		for _, row := range rows {
			fmt.Fprintln(w, row+strings.Repeat("\t", strings.Count(exposureHeader, "\t")+4-strings.Count(row, "\t")))
		}
		w.Flush()
	}
}
