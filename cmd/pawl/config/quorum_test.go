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
		{"process.roles=broker" + voters, "", "", "also a controller"},
		{"process.roles=controller", "", "", "also a broker"},
		{"log.dirs=" + used + bootstrap + "a:1", "", "", "stays in the cluster of its data directory"},
	} {
		got, err := load(t, strings.ReplaceAll(c.fields, " ", "\n"), nil)
		if err != nil || string(got.Role) != c.role || strings.Join(got.BootstrapServers, ",") != c.servers || !strings.Contains(fmt.Sprint(got.Warnings), c.warning) {
			t.Errorf("%s: role %q, servers %q, warnings %q, error %v", c.fields, got.Role, got.BootstrapServers, got.Warnings, err)
		}
	}
}
