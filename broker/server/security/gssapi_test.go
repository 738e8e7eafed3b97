package security

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

// testKeytab has an AES key of kafka/host@R, with bytes that a text file would lose.
const testKeytab = "\x05\x02\x00\x00\x00\x2f\x00\x02\x00\x01R\x00\x05kafka\x00\x04hosttypetime\x01\x00\x11\x00\x10hunter2\r\nhunter2"

func kerberosEntry(keytab, principal string) string {
	return fmt.Sprintf(`%s required useKeyTab=true keyTab=%q principal=%q;`, kerberosModule, keytab, principal)
}

func TestKerberosSettings(t *testing.T) {
	const key = "listener.name.sasl_plaintext.gssapi.sasl.jaas.config"
	t.Setenv("KRB5_CONFIG", securitytest.File(t, []byte("[libdefaults]\ndefault_realm = R")))
	keytab := securitytest.File(t, []byte(testKeytab))
	entry := kerberosEntry(keytab, "kafka/host")
	for want, change := range map[string]Properties{
		key + ": keytab: open":                 {key: kerberosEntry(keytab+".missing", "kafka/host")},
		key + ": keytab: the file is not":      {key: kerberosEntry(securitytest.File(t, []byte(testKeytab[:50])), "kafka/host")},
		"no entry of kafka/other@R":            {key: kerberosEntry(keytab, "kafka/other")},
		key + ": want a principal":             {key: kerberosEntry(keytab, "")},
		key + ": GSSAPI needs a keytab":        {key: kerberosModule + " required useTicketCache=true;"},
		krb5ConfKey + ": open":                 {krb5ConfKey: keytab + ".missing"},
		localRulesKey + ": rule 2: the format": {localRulesKey: "DEFAULT,RULE:[1:$2]"},
		"another meaning in RE2":               {localRulesKey: "RULE:[1:$1]([a-z&&b])"},
	} {
		props := Properties{key: entry}
		maps.Copy(props, change)
		_, err := newNode("SASL_PLAINTEXT", props)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("the error has the key: %v", err)
		}
	}
	shared := securitytest.File(t, []byte("KafkaServer {"+entry+moduleClass(plainMechanism)+" required user_a=b; };"))
	for enabled, want := range map[string][]string{"": {"GSSAPI"}, "PLAIN": {"PLAIN"}, "GSSAPI,PLAIN": {"GSSAPI", "PLAIN"}} {
		n := must(newNode("SASL_PLAINTEXT", Properties{JAASFileKey: shared, "sasl.enabled.mechanisms": enabled}))
		if got := n.Listeners[0].Mechanisms; !slices.Equal(got, want) {
			t.Errorf("%q with a shared section enables %v", enabled, got)
		}
	}
}

func TestLinkCannotUseTheBrokersKerberosFiles(t *testing.T) {
	keytab := securitytest.File(t, []byte(testKeytab))
	for entry, want := range map[string]string{
		kerberosEntry(keytab, "kafka/host@R"):             "was not packed",
		kerberosModule + " required useTicketCache=true;": "needs a keytab",
	} {
		packed := fmt.Appendf(nil, `{"Properties": {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", "sasl.jaas.config": %q}}`, entry)
		if _, _, err := (Host{}).PackedClient(packed); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

var localRuleCases = []struct{ rules, name, want string }{
	{"DEFAULT", "alice@R", "User:alice"},
	{"DEFAULT", "alice/host@R", "User:alice"},
	{"DEFAULT", "alice@OTHER", ""},
	{"DEFAULT", "a/b/c@R", ""},
	{"RULE:[1:$1@$0](.*@PARTNER.COM)s/@.*//L", "Bob@PARTNER.COM", "User:bob"},
	{"RULE:[1:$1@$0](.*@PARTNER.COM)s/@.*//L", "Bob@PARTNER.COM.X", ""},
	{"RULE:[1:$1],RULE:[2:$1-$2]", "app/host@R", "User:app-host"},
	{"RULE:[1:$1@$0],DEFAULT", "alice@R", ""},
	{"RULE:[2:$1](nn|dn)s/.*/hdfs/", "dn/host@R", "User:hdfs"},
	{"RULE:[1:$1]s/(a)/$1$1/", "banana@R", "User:baanana"},
	{"RULE:[1:$1]s/a/o/g/U", "banana@R", "User:BONONO"},
}

func TestLocalRules(t *testing.T) {
	for _, c := range localRuleCases {
		rules := must(parseLocalRules(splitList(c.rules, ","), "R"))
		if got, err := rules.principal(must(kerberos.ParsePrincipal(c.name, ""))); got != c.want {
			t.Errorf("%v: got %q, %v", c, got, err)
		}
	}
}

func FuzzLocalRules(f *testing.F) {
	for _, c := range localRuleCases {
		f.Add(c.rules, c.name)
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		rules, _ := parseLocalRules(splitList(text, ","), "R")
		parsed, _ := kerberos.ParsePrincipal(name, "R")
		if got, _ := rules.principal(parsed); strings.ContainsAny(got, "/@") {
			t.Errorf("the user %q has a separator", got)
		}
	})
}

func TestTicketCacheMustBeAFile(t *testing.T) {
	t.Setenv("KRB5_CONFIG", securitytest.File(t, []byte("[libdefaults]\ndefault_realm = R")))
	const advice = "KRB5CCNAME=FILE:"
	for cache, want := range map[string]string{"KEYRING:persistent:1": advice, "KCM:": advice, "FILE:tickets": "<nil>"} {
		t.Setenv("KRB5CCNAME", cache)
		if _, err := newKerberosInitiator(settings{}, nil, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", cache, err, want)
		}
	}
}

func kerberosClient(t *testing.T, conf string) Properties {
	return Properties{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", krb5ConfKey: securitytest.File(t, []byte(conf)),
		"sasl.jaas.config": kerberosEntry(securitytest.File(t, []byte(testKeytab)), "kafka/host"),
	}
}

func TestBadIncludeIsNamed(t *testing.T) {
	const realm = "\n[libdefaults]\ndefault_realm = R\ndns_lookup_kdc = false"
	cycle := securitytest.File(t, nil)
	must(0, os.WriteFile(cycle, []byte("includedir "+filepath.Dir(cycle)), 0o600))
	for _, path := range []string{cycle, cycle + ".missing"} {
		props := kerberosClient(t, "include "+path+realm)
		if _, _, err := Client(props); !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("a command: got %v, want %s", err, path)
		}
		if _, err := PackClient(props); !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("a link: got %v, want %s", err, path)
		}
		var log strings.Builder
		delete(props, "sasl.mechanism")
		must(New(Options{Properties: props, Listeners: []string{"SASL_PLAINTEXT"}, Log: slog.New(slog.NewTextHandler(&log, nil))}))
		if !strings.Contains(log.String(), "includes") {
			t.Errorf("the node logged %q", &log)
		}
	}
	_, mechanism, err := Client(kerberosClient(t, "includedir "+cycle+".d"+realm))
	if _, _, err := must(mechanism, err).Authenticate(t.Context(), "host"); !strings.Contains(fmt.Sprint(err), cycle+".d does not exist") {
		t.Errorf("without the directory and a KDC: got %v", err)
	}
}

func TestLinkTakesItsIncludesAlong(t *testing.T) {
	included := securitytest.File(t, []byte("[libdefaults]\ndefault_realm = R"))
	props := kerberosClient(t, "include "+included)
	encoded, err := PackClient(props)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := (Host{}).PackedClient(encoded); err != nil {
		t.Error(err)
	}
	var packed packedClient
	must(0, json.Unmarshal(encoded, &packed))
	packed.Files[props[krb5ConfKey]] = []byte("include " + included)
	if _, _, err := (Host{}).PackedClient(must(json.Marshal(packed))); !strings.Contains(fmt.Sprint(err), "want a principal") {
		t.Errorf("the broker has read its own file: %v", err)
	}
}
