package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRolesAndBootstrapServers(t *testing.T) {
	used := t.TempDir()
	if err := os.WriteFile(filepath.Join(used, "meta.properties"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const voters = " controller.quorum.voters=1@a:1,2@b:1,3@c:1"
	for _, c := range []struct{ fields, role, servers, warning string }{
		{"process.roles=controller" + voters, "controller", "", ""},
		{"process.roles=controller listeners=C://a:1 controller.listener.names=C" + bootstrap + "a:1", "controller", "", ""},
		{"process.roles=broker pawl.peer.listen=d:1" + bootstrap + "a:1,d:1,b:1", "broker", "a:1,b:1", ""},
		{"process.roles=broker log.dirs=" + used + voters, "", "", "a controller too"},
		{"process.roles=broker", "", "", "also a controller"},
		{"process.roles=controller", "", "", "also a broker"},
		{"log.dirs=" + used + bootstrap + "a:1", "", "", "this node is a separate cluster"},
		{combined + bootstrap + "localhost:9093,localhost:9193", "", "localhost:9193", ""},
		{"process.roles=broker" + bootstrap + "a:1", "broker", "a:1", ""},
	} {
		got, err := load(t, strings.ReplaceAll(c.fields, " ", "\n"), nil)
		if err != nil || string(got.Role) != c.role || strings.Join(got.BootstrapServers, ",") != c.servers || !strings.Contains(fmt.Sprint(got.Warnings), c.warning) {
			t.Errorf("%s: role %q, servers %q, warnings %q, error %v", c.fields, got.Role, got.BootstrapServers, got.Warnings, err)
		}
	}
}

func TestPeerListenerIsDerived(t *testing.T) {
	const one, three = " controller.quorum.voters=1@a:9093", " controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093"
	const routable = " advertised.listeners=PLAINTEXT://a:9092"
	for _, c := range []struct{ fields, listen, advertise string }{
		{combined + three, ":9093", ""},
		{combined + "controller.quorum.voters=1@a:1,2@b:1,3@c:1", "", ""},
		{combined + three + " pawl.peer.listen=a:1", "a:1", ""},
		{combined + routable + one, ":9093", ""},
		{combined + routable + bootstrap + "a:9093", ":9093", "a:9093"},
		{combined + routable + ",CONTROLLER://x:1" + bootstrap + "b:9093", ":9093", "x:1"},
		{"process.roles=broker node.id=4 listeners=PLAINTEXT://:9092" + routable + three, ":0", "a:0"},
		// A single voter that is secured, or that advertises no address, stays alone.
		{combined + one, "", ""},
		{combined + routable + one + " authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "", ""},
		{combined + routable + one + " listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT sasl.enabled.mechanisms=SCRAM-SHA-256", "", ""},
	} {
		got, err := load(t, strings.ReplaceAll(c.fields, " ", "\n"), nil)
		if err != nil || got.PeerListen != c.listen || got.PeerAdvertise != c.advertise {
			t.Errorf("%s: listens at %q and advertises %q, error %v", c.fields, got.PeerListen, got.PeerAdvertise, err)
		}
	}
}
