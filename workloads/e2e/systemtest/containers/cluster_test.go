//go:build containers && linux

package containers

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// cluster is a quorum of containers with named volumes. Of the embedded type, only the methods for clients work.
type cluster struct {
	*testcluster.Cluster
	containers []*container
	flags      []string    // of podman run, for every node
	tls        *tls.Config // for clients; nil until secure is called
	caFile     string
	// volumePrefix is empty for named volumes, or a directory with a final slash that has one for each node.
	volumePrefix string
}

// newCluster configures a cluster without starting it.
func newCluster(t *testing.T, size int, flags ...string) *cluster {
	c := new(cluster)
	var addrs, voters []string
	for i := range size {
		node := newContainer(t)
		c.containers = append(c.containers, node)
		addrs = append(addrs, node.addr())
		voters = append(voters, fmt.Sprintf("%d@%s:9093", i+1, node.ip))
	}
	c.Cluster = testcluster.Attach(t, pawl, addrs...)
	c.flags = append(env("PAWL_CONTROLLER_QUORUM_VOTERS="+strings.Join(voters, ","),
		"PAWL_LISTENERS=CLIENT://0.0.0.0:9092", "PAWL_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:PLAINTEXT",
		fmt.Sprint("PAWL_DEFAULT_REPLICATION_FACTOR=", size), fmt.Sprint("PAWL_MIN_INSYNC_REPLICAS=", min(size, 2))), flags...)
	return c
}

// secure turns on TLS with an RSA 2048 key on every port, and SCRAM-SHA-512 for the user admin with the password secret.
func (c *cluster) secure(t *testing.T) {
	var names []string
	for _, node := range c.containers {
		names = append(names, "IP:"+node.ip)
	}
	dir := t.TempDir()
	run(t, "sh", "-ec", `cd "$0"
		openssl req -x509 -newkey rsa:2048 -noenc -days 365 -subj /CN=ca -keyout ca.key -out ca.crt
		openssl req -x509 -newkey rsa:2048 -noenc -days 365 -subj /CN=node -CA ca.crt -CAkey ca.key -keyout - \
			-addext basicConstraints=CA:FALSE -addext "subjectAltName=$1" >node.pem
		chmod a+rX . ca.crt node.pem`, dir, strings.Join(names, ","))
	c.flags = slices.Concat(c.flags, []string{"--volume=" + dir + ":/tls:ro"}, env(
		"PAWL_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_SSL,CONTROLLER:SSL", "PAWL_HTTP_TLS=true",
		"PAWL_SSL_KEYSTORE_LOCATION=/tls/node.pem", "PAWL_SSL_TRUSTSTORE_LOCATION=/tls/ca.crt",
		"PAWL_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512", "PAWL_BOOTSTRAP_SCRAM_USERS=SCRAM-SHA-512=[name=admin,password=secret]"))

	c.caFile = dir + "/ca.crt"
	ca, err := os.ReadFile(c.caFile)
	must(t, err)
	c.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	c.tls.RootCAs.AppendCertsFromPEM(ca)
	c.Credentials = []kgo.Opt{kgo.DialTLSConfig(c.tls), kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha512Mechanism())}
	logIn(t, "security.protocol=SASL_SSL", "ssl.ca.location="+dir+"/ca.crt", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=admin")
}

// logIn gives the test's pawl commands client properties, and the password secret.
func logIn(t *testing.T, properties ...string) {
	path := t.TempDir() + "/client.properties"
	must(t, os.WriteFile(path, []byte("sasl.password=secret\n"+strings.Join(properties, "\n")), 0o600))
	t.Setenv("PAWL_COMMAND_CONFIG", path)
}

// launch starts a new container for the node at an index, on that node's volume.
func (c *cluster) launch(index int) {
	node := c.containers[index]
	own := env(fmt.Sprint("PAWL_NODE_ID=", index+1), "PAWL_ADVERTISED_LISTENERS=CLIENT://"+node.addr())
	node.launch(slices.Concat(own, c.flags, []string{"--volume=" + c.volumePrefix + node.name + ":/var/lib/pawl", mainImage})...)
}

// start starts all nodes, and waits until they serve.
func (c *cluster) start() {
	for i := range c.containers {
		c.launch(i)
	}
	for _, node := range c.containers {
		node.awaitLog(readyLine)
	}
}
