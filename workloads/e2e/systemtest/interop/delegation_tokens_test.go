//go:build interop

package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// The steps are those of docs/operations/delegation-tokens.md.
func TestDelegationTokenTool(t *testing.T) {
	auth, jars := newAuthority(t), fetchJars(t, "testdata/kafka")
	addr := auth.startSecureNode("delegation.token.secret.key=key")["SASL_SSL"]
	as := func(user string) []string {
		return auth.javaProperties(login{protocol: "SASL_SSL", mechanism: "SCRAM-SHA-512", user: user})
	}
	run := func(class string, properties []string, args string) string {
		tool := java(jars, "org.apache.kafka.tools."+class, "--bootstrap-server", addr, "--command-config", writeProperties(t, properties...))
		return command{args: append(tool, strings.Fields(args)...)}.output(t)
	}
	tokens := func(user, args string) string { return run("DelegationTokenCommand", as(user), args) }

	run("AclCommand", as("admin"), "--add --allow-principal User:bob --operation CreateTokens --user-principal User:admin")
	created := tokens("bob", "--create --max-life-time-period -1 --owner-principal User:admin --renewer-principal User:alice")
	token := regexp.MustCompile(`(\S{22})\s+(\S{86}==)\s+User:admin`).FindStringSubmatch(created)
	if token == nil {
		t.Fatalf("no token in:\n%s", created)
	}
	id, hmac := token[1], token[2]
	withToken := append(as("bob"), fmt.Sprintf(`sasl.jaas.config=%s username=%q password=%q tokenauth="true";`, scramLogin, id, hmac))
	wantMatch(t, "the ACLs, which only the owner may list", run("AclCommand", withToken, "--list"), "CREATE_TOKENS")
	wantMatch(t, "--describe", tokens("alice", "--describe --owner-principal User:admin"), regexp.QuoteMeta(hmac))
	wantMatch(t, "--renew", tokens("alice", "--renew --renew-time-period -1 --hmac "+hmac), "Completed renew")
	wantMatch(t, "--expire", tokens("alice", "--expire --expiry-time-period -1 --hmac "+hmac), "Completed expire")
}
