package httpproxy_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// newSecureCluster has TLS on all ports, ACLs, the super user admin, and the users alice and bob.
func newSecureCluster(t *testing.T, size int) *cluster {
	ca := securitytest.NewCA()
	c := newCluster(t, size, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:SSL",
		"pawl.http.tls":                  "true",
		"ssl.keystore.location":          securitytest.File(t, ca.Issue("node").PEM()),
		"ssl.truststore.location":        securitytest.File(t, ca.CertPEM()),
		"sasl.enabled.mechanisms":        "PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
			"user_admin=password user_alice=password user_bob=password;",
	}, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin")
	trusted := x509.NewCertPool()
	trusted.AddCert(ca.Cert)
	c.http.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: trusted}
	c.url = "https://" + c.nodes[0].servers.Proxy
	return c
}

func (c caller) as(user string) caller {
	return c.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":password")))
}

// changeACLs runs change, and waits until every node has applied it.
func (c *cluster) changeACLs(change func() error) {
	c.t.Helper()
	before, _ := c.nodes[0].Metadata()
	check(c.t, change())
	c.awaitImage("the ACLs", func(image metadata.Image) bool { return image.ACLs().Len() != before.ACLs().Len() })
}

// allow grants operations to a user on loopback only, which shows that the brokers know the caller's address.
func (c *cluster) allow(user string, resources *kadm.ACLBuilder, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	c.t.Helper()
	acls := resources.Allow("User:" + user).AllowHosts("127.0.0.1").ResourcePatternType(kadm.ACLPatternLiteral).Operations(operations...)
	c.changeACLs(func() error {
		_, err := c.admin.CreateACLs(c.t.Context(), acls)
		return err
	})
	return acls
}

func (c *cluster) setQuota(user, key string, value float64) {
	c.t.Helper()
	before, _ := c.nodes[0].Metadata()
	_, err := c.admin.AlterClientQuotas(c.t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}})
	check(c.t, err)
	c.awaitImage("the quota", func(image metadata.Image) bool { return image.Quotas().Len() > before.Quotas().Len() })
}

func TestACLsAndQuotasApply(t *testing.T) {
	c := newSecureCluster(t, 3)
	c.createTopic("t", 3)
	c.createTopic("hidden", 1)
	alice, bob := c.as("alice").in("json"), c.as("bob").in("json")
	c.fails("GET /topics", "", 40101)
	c.as("mallory").fails("GET /topics", "", 40101)
	for _, request := range []string{"GET /topics/t", "GET /topics/missing", "GET /topics/t/partitions/0/offsets", "GET /topics/t/partitions/0/records?offset=0", "POST /topics/t", "POST /consumers/g"} {
		alice.fails(request, "", 40301)
	}
	if denial := `audit=denial principal=User:alice address=127.0.0.1 listener=http api=/topics/t operation=WRITE`; !strings.Contains(c.nodes[0].logged(), denial) {
		t.Errorf("the log lacks %s", denial)
	}

	c.allow("alice", kadm.NewACLs().Topics("t", "new"), kadm.OpWrite)
	alice.expect("GET /topics", "", `200 ["t"]`)
	alice.expect("GET /topics/t", "", `"configs":{}`)
	toEach := func(value string) string {
		return fmt.Sprintf(`{"records":[{"partition":0,"value":%s},{"partition":1,"value":%[1]s},{"partition":2,"value":%[1]s}]}`, value)
	}
	alice.produce("/topics/t", toEach("1"), "0@0 1@0 2@0")
	alice.fails("POST /topics/new", records("1"), 40401) // she may not create it
	alice.fails("GET /topics/t/partitions/0/records?offset=0", "", 40301)

	c.allow("alice", kadm.NewACLs().Groups("g"), kadm.OpRead)
	i := alice.newInstance("g", false)
	i.fails("POST /subscription", `{"topics":["t"]}`, 40301)
	reading := c.allow("alice", kadm.NewACLs().Topics("t"), kadm.OpRead)
	i.expect("POST /subscription", `{"topic_pattern":".*"}`, "204")
	consumed := 0
	await(t, "the records", func() bool {
		consumed += len(i.values("/records"))
		return consumed == 3
	})
	i.expect("POST /offsets", "", "200")
	i.as("admin").fails("GET /records", "", 40403)
	i.as("admin").fails("DELETE ", "", 40403)
	c.changeACLs(func() error {
		_, err := c.admin.DeleteACLs(t.Context(), reading)
		return err
	})
	i.fails("GET /records", "", 40301)

	// Each node leads one partition, and throttles alice itself.
	c.setQuota("alice", "producer_byte_rate", 1000)
	alice.produce("/topics/t", toEach(`"`+strings.Repeat("x", 1500)+`"`), "0@1 1@1 2@1")
	throttled := regexp.MustCompile(`pawl_throttled_responses_total{quota="producer_byte_rate"} [1-9]`)
	for _, n := range c.nodes {
		if !throttled.MatchString(c.as("admin").text("https://" + n.servers.HTTP + "/metrics")) {
			t.Errorf("node %d has not throttled the caller", n.Identity().Node)
		}
	}

	// The first request takes 100 s of this quota.
	c.setQuota("bob", "request_percentage", 0.0001)
	bob.expect("GET /topics", "", "200 []")
	bob.fails("GET /topics", "", 42901)
	alice.expect("GET /topics", "", "200")
}

func TestOtherSitesAreRejected(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.createTopic("t", 1)
	i := c.newInstance("g", true)
	i.expect("POST /assignments", partitionZero, "204")
	c.with("Host", "rebound.example").expect("GET /topics", "", "pawl.http.allowed.hosts")
	c.with("Content-Type", "text/plain").fails("POST /topics/t", records(`""`), 415)
	c.with("Origin", "https://other.example").fails("POST /topics/t", records(`""`), 40301)
	i.with("Sec-Fetch-Site", "cross-site").fails("GET /records", "", 40301)
	i.with("Sec-Fetch-Site", "same-site").fails("DELETE ", "", 40301)
	c.with("Origin", c.url).produce("/topics/t", records(`""`), "0@0")
}
