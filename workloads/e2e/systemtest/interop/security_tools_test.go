//go:build interop

package interop

import (
	"strings"
	"testing"
)

// TestSecurityTools checks that kafka-acls, kafka-configs and pawl's commands see each
// other's changes, given the same properties.
func TestSecurityTools(t *testing.T) {
	auth, jars := newAuthority(t), fetchJars(t, "testdata/kafka")
	addr, properties := auth.startSecureNode()["SASL_SSL"], auth.javaProperties(adminLogin)
	kafkaTool := func(class string) func(args, want string) {
		tool := java(jars, class, "--bootstrap-server", addr, "--command-config", writeProperties(t, properties...))
		return func(args, want string) {
			t.Helper()
			wantMatch(t, args, command{args: append(tool, strings.Fields(args)...)}.output(t), want)
		}
	}
	acls, configs := kafkaTool("org.apache.kafka.tools.AclCommand"), kafkaTool("org.apache.kafka.tools.ConfigCommand")
	admin := pawlCommand(t, addr, properties)
	pawl := func(args, want string) {
		t.Helper()
		wantMatch(t, args, admin("", args), want)
	}

	configs("--alter --user carol --add-config SCRAM-SHA-256=[iterations=8192,password="+passwordOf("carol")+"]", "Completed")
	pawl("user list", "carol SCRAM-SHA-256 8192")
	acls("--add --allow-principal User:carol --producer --topic orders", "Adding ACLs")
	if got, want := admin("", "acl list"), admin("", "acl create --principal carol --producer --topic orders"); got != want {
		t.Errorf("kafka-acls --producer creates\n%sand pawl acl\n%s", got, want)
	}
	carol := pawlCommand(t, addr, auth.javaProperties(login{protocol: "SASL_SSL", mechanism: "SCRAM-SHA-256", user: "carol"}))
	carol("", "topic create orders")
	carol("hello\n", "produce orders")

	admin("", "acl create --principal * --deny --operation delete --topic ord --pattern prefixed")
	acls("--list --topic orders --resource-pattern-type match", `name=ord, patternType=PREFIXED.*User:\*, host=\*, operation=DELETE, permissionType=DENY`)
	acls("--remove --force --topic orders", "")
	pawl("acl list", `NAME User:\* \* DENY DELETE TOPIC PREFIXED ord$`)

	configs("--alter --user-defaults --client app --add-config producer_byte_rate=1000000,request_percentage=12.5", "Completed")
	pawl("quota list", "user=<default>,client-id=app producer_byte_rate 1000000 .* request_percentage 12.5$")
	admin("", "quota set --user carol consumer_byte_rate=2048")
	configs("--describe --user carol", "consumer_byte_rate=2048.* SCRAM-SHA-256=iterations=8192")
	configs("--alter --user carol --delete-config consumer_byte_rate", "Completed")
	pawl("quota list --user carol --json", `^\[\]$`)
	configs("--alter --user carol --delete-config SCRAM-SHA-256", "Completed")
	pawl("user list", "bob SCRAM-SHA-512 4096$")
}
