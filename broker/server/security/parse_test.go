package security

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"maps"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func TestJAASFile(t *testing.T) {
	sections, err := parseJAASFile(`/* a
		comment */ KafkaServer { a.B required // another
		user_a="x;y\"z" "user_b c" = 'p\\//q' n=1; c.D optional; }; Client {};`)
	want := Properties{"user_a": `x;y"z`, "user_b c": `p\//q`, "n": "1"}
	if got := sections["KafkaServer"]; err != nil || len(got) != 2 || !maps.Equal(got[0].options, want) {
		t.Errorf("got %#v, %v", got, err)
	}
	for _, text := range []string{`a.B required p="hunter2"`, `a.B required p="hunter2;`, `a.B hunter2;`, `a.B required hunter2;`, `a.B required p=;`} {
		if _, err := parseJAAS(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestJAASEscapesAreJavas(t *testing.T) {
	modules, err := parseJAAS(`m required p="\a\b\f\v\101\477\q";`)
	if want := "\a\b\f\vA'7q"; err != nil || modules[0].options["p"] != want {
		t.Errorf("got %#v, %v", modules, err)
	}
}

func TestJAASCommentEndsABareWord(t *testing.T) {
	for _, text := range []string{
		"m required// note\n p=/a/b q=\"c//d\";",
		"m/* \"note\" */required p=/a/b// note\n q='c//d';",
	} {
		if got := JAASOptions(text); len(got) != 2 || got["p"] != "/a/b" || got["q"] != "c//d" {
			t.Errorf("%q has the options %q", text, got)
		}
	}
}

func TestJAASPasswordFromAFileIsItsFirstLine(t *testing.T) {
	const pem = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"
	options := JAASOptions("m required user_a=\"a\r\n\" password=\"b\nnote\" escaped=\"c\\n\" ssl.truststore.certificates=\"" + pem + "\";")
	for option, want := range map[string]string{"user_a": "a", "password": "b", "escaped": "c\n", "ssl.truststore.certificates": pem} {
		if options[option] != want {
			t.Errorf("%s is %q, want %q", option, options[option], want)
		}
	}
}

func TestJAASFileWithAPlaceholderIsRejected(t *testing.T) {
	for value, ok := range map[string]bool{"${admin.password}": false, "a${/}b": false, "a${b": true, "$a{b}": true} {
		file := `Client { a.B required p="${unused}"; }; KafkaServer { ` + moduleClass(plainMechanism) + ` required user_admin="` + value + `"; };`
		_, err := newNode("SASL_PLAINTEXT", Properties{"sasl.enabled.mechanisms": "PLAIN", JAASFileKey: securitytest.File(t, []byte(file))})
		if (err == nil) != ok || !ok && (!strings.Contains(err.Error(), "user_admin") || strings.Contains(err.Error(), value)) {
			t.Errorf("%s: got %v", value, err)
		}
	}
}

func TestJAASFileMayHaveAModuleForEachSCRAMMechanism(t *testing.T) {
	for mechanism, accepted := range map[string]bool{"SCRAM-SHA-512": true, plainMechanism: false} {
		module := moduleClass(mechanism) + ` required username="a" password="b" user_a="b";`
		file := securitytest.File(t, []byte("KafkaServer {"+module+module+"};"))
		_, err := newNode("SASL_PLAINTEXT", Properties{"sasl.enabled.mechanisms": mechanism, JAASFileKey: file})
		if (err == nil) != accepted {
			t.Errorf("%s: got %v", mechanism, err)
		}
	}
}

func FuzzJAAS(f *testing.F) {
	f.Add(`S { a required b="c\"" d=e; /* f */ };`)
	f.Fuzz(func(t *testing.T, text string) {
		if sections, err := parseJAASFile(text); err == nil && len(sections) > strings.Count(text, "}") {
			t.Errorf("%d sections", len(sections))
		}
		modules, err := parseJAAS(`m required p="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(text) + `";`)
		if err != nil || modules[0].options["p"] != text {
			t.Errorf("got %#v, %v", modules, err)
		}
	})
}

func TestMappingRules(t *testing.T) {
	for _, c := range []struct{ rules, subject, want string }{
		{"DEFAULT", "CN=a,O=b", "User:CN=a,O=b"},
		{"RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L, DEFAULT", "CN=Al,OU=Ops,O=x", "User:al@ops"},
		{"RULE:CN=(a)/$1/,DEFAULT", "CN=ab", "User:CN=ab"},
		{`RULE:CN=(.*)\/(.*)/$1_x$20\/\$$7/U`, "CN=a/b", "User:A_XB0/$$7"},
		{"RULE:CN=a|CN=b/x/", "CN=a,O=other", ""},
		{"RULE:.*//", "CN=a", ""},
		{"RULE:^.*/svc/", "CN=a", "User:svc"},
		{"RULE:(.*)/$1/L", "CN=A", "User:cn=a"},
		{"RULE:CN=(.*?),.*?/$1/", "CN=a,O=b", "User:aO=b"},
		{`RULE:CN=([]\[&a-z]+)&&/$1/`, "CN=a&&", "User:a"},
	} {
		rules, err := parseMappingRules(c.rules)
		if got, _ := rules.principal(c.subject); err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestMappingRulesThatJavaReadsDifferentlyAreRejected(t *testing.T) {
	for _, pattern := range []string{`^CN=([a-z-&&[^w]]+).*$`, `^CN=([a-c[x-z]]+)`, `^CN=([[:alpha:]]+)`, `^CN=(\p{Punct})`, `(?U)^CN=(\w+)`, `^(\v)`, `.*`} {
		if _, err := parseMappingRules("DEFAULT,RULE:" + pattern + "/svc$1/"); err == nil || !strings.Contains(err.Error(), "rule 2") {
			t.Errorf("%s: got %v", pattern, err)
		}
	}
}

func FuzzMappingRules(f *testing.F) {
	f.Add("RULE:^CN=(.*?),.*$/$1/L,DEFAULT", "CN=a,O=b")
	f.Fuzz(func(t *testing.T, text, subject string) {
		rules, _ := parseMappingRules(text)
		if p, err := rules.principal(subject); err == nil && (!strings.HasPrefix(p, "User:") || p == "User:") {
			t.Errorf("principal %q", p)
		}
	})
}

func TestSubjectHasJavasFormat(t *testing.T) {
	pair := securitytest.NewCA().Issue("", func(c *x509.Certificate) {
		c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{
			{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "a,O=b"},
			{Type: asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}, Value: "org"},
			{Type: asn1.ObjectIdentifier{2, 5, 4, 5}, Value: "1"},
		}
	})
	if got, want := subjectOf(pair.Cert), `2.5.4.5=#130131,DC=org,CN=a\,O\=b`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
