package chart

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cluster"
)

// startNode returns the address of a node with the user admin, whose credential has the fields.
func startNode(t *testing.T, fields string) string {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var loader config.Flags
	var flags pflag.FlagSet
	loader.Register(&flags)
	for _, setting := range []string{
		"log.dirs=" + t.TempDir(), "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"pawl.bootstrap.scram.users=SCRAM-SHA-512=[name=admin," + fields + "]", "connection.failed.authentication.delay.ms=0",
	} {
		must(flags.Set("set", setting))
	}
	loaded, err := loader.Load(nil)
	must(err)
	cfg, err := brokerconfig.From(loaded)
	must(err)
	node, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	must(err)
	t.Cleanup(func() { must(node.Shutdown()) })
	<-node.Ready()
	return node.ListenerAddr("SASL_PLAINTEXT")
}

func TestCheckNamesTheResetOfAPasswordWithANewline(t *testing.T) {
	const secret, salt = "Lantern-58\n", "salt"
	salted, err := pbkdf2.Key(sha512.New, secret, []byte(salt), 4096, sha512.Size)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.StdEncoding.EncodeToString
	addr := startNode(t, fmt.Sprintf("iterations=4096,salt=%s,saltedpassword=%s", encode([]byte(salt)), encode(salted)))
	env := map[string]string{
		"NAMESPACE": "streaming", "ADMIN_PASSWORD": secret, "PAWL_BROKERS": addr,
		"PAWL_COMMAND_CONFIG": securitytest.File(t, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=admin\n"+
			"sasl.password.location="+securitytest.File(t, []byte(secret)))),
	}
	newRoot := func(a *cli.App) *cobra.Command {
		root := a.Root()
		root.AddCommand(cluster.Command(a))
		return root
	}
	var stderr strings.Builder
	app := cli.New(strings.NewReader(secret), io.Discard, &stderr, func(name string) string { return env[name] })
	s := step{release: release{Name: "pawl", AdminSecret: "pawl-admin"}, app: app, newRoot: newRoot}

	err = s.checkAdminPassword(t.Context())
	_, reset, found := strings.Cut(fmt.Sprint(err), "kubectl exec -i -n streaming pawl-0 -- pawl ")
	if !found || strings.Contains(err.Error(), "Lantern") {
		t.Fatalf("got %v, want the reset without the password", err)
	}
	// The flag stands for the old pod, whose commands still send the whole Secret.
	if app.Execute(t.Context(), newRoot(app), append(strings.Fields(reset), "-X", "sasl.password="+secret)) != cli.ExitOK {
		t.Fatal(stderr.String())
	}
	if err := s.checkAdminPassword(t.Context()); err != nil {
		t.Errorf("after the reset: %v", err)
	}
	if err := s.pawl(t.Context(), io.Discard, "cluster nodes"); err != nil {
		t.Errorf("after the reset: %s", &stderr)
	}
}
