package cli

// This file applies -X flags to a file or a profile. A credential has several spellings, and the flag must win over all.

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/security"
)

// Each of these lists has the spellings of one credential.
var (
	passwordKeys    = []string{passwordKey, passwordFileKey}
	privateKeyKeys  = []string{"ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem"}
	certificateKeys = []string{"ssl.keystore.certificate.chain", "ssl.certificate.location", "ssl.certificate.pem"}
	trustKeys       = []string{"ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem"}

	providerTrustKeys = []string{"https.ca.location", "https.ca.pem"}
)

// loginKeys are the keys that say who logs in, by the kind of mechanism that reads them.
var loginKeys = map[string][]string{
	"password": {userKey, passwordKey, passwordFileKey},
	"gssapi":   {"sasl.kerberos.principal", "sasl.kerberos.keytab"},
	"oauthbearer": {"sasl.oauthbearer.token",
		"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret"},
}

// loginKind returns the mechanism's key in loginKeys.
func (c clientConfig) loginKind() string {
	if m := c.mechanism(); m != "PLAIN" && !strings.HasPrefix(m, "SCRAM-") {
		return strings.ToLower(m)
	}
	return "password"
}

// firstSet returns the first of the keys that has a value, or "".
func (c clientConfig) firstSet(keys ...string) string {
	if i := slices.IndexFunc(keys, func(key string) bool { return c[key] != "" }); i >= 0 {
		return keys[i]
	}
	return ""
}

// emptyCredential returns the name of a credential that is present but empty, or "". As a flag, such as one from a
// script's unset variable, it would leave another spelling in a file or a profile, or the system's default, in force.
func (c clientConfig) emptyCredential() string {
	for _, key := range slices.Concat(loginKeys["password"], loginKeys["gssapi"], loginKeys["oauthbearer"],
		[]string{jaasKey}, privateKeyKeys, certificateKeys, trustKeys, providerTrustKeys) {
		if value, isSet := c[key]; isSet && value == "" {
			return key
		}
	}
	options := security.JAASOptions(c[jaasKey])
	for _, name := range []string{"username", "password", "principal", "keyTab", "clientId", "clientSecret"} {
		if value, isSet := options[name]; isSet && value == "" {
			return jaasKey + ": " + name
		}
	}
	return ""
}

// removeJAASLogin removes the JAAS entry, whose user and password are overridden. Its option tokenauth stays, unless it
// is for another user.
func (c clientConfig) removeJAASLogin(user string) {
	options := security.JAASOptions(c[jaasKey])
	delete(c, jaasKey)
	if strings.EqualFold(options["tokenauth"], "true") && cmp.Or(c[userKey], options["username"], user) == user {
		c[jaasKey] = "org.apache.kafka.common.security.scram.ScramLoginModule required tokenauth=true;"
	}
}

// override applies flags. It fails if they name a user, and c would still log in as its own.
func (c clientConfig) override(flags clientConfig) error {
	hasOwnLogin := c.protocol().SASL() || c.protocol().TLS() && c.firstSet(privateKeyKeys...) != ""
	remove := func(isReplaced bool, keys ...string) {
		maps.DeleteFunc(c, func(key, _ string) bool { return isReplaced && slices.Contains(keys, key) })
	}
	for _, keys := range [][]string{passwordKeys, privateKeyKeys, certificateKeys, trustKeys, providerTrustKeys} {
		remove(flags.firstSet(keys...) != "", keys...)
	}
	remove(flags["ssl.keystore.location"] != "", certificateKeys...)
	if flags[userKey] != "" && flags.firstSet(passwordKeys...) != "" {
		c.removeJAASLogin(flags[userKey])
	}
	remove(flags.firstSet(loginKeys["oauthbearer"]...) != "", "sasl.oauthbearer.token")
	// A JAAS entry may also have only options, such as extensions, for the file's login.
	options := security.JAASOptions(flags[jaasKey])
	remove(options["username"]+options["password"] != "", loginKeys["password"]...)
	remove(options["principal"] != "", loginKeys["gssapi"]...)
	remove(options["clientId"] != "", loginKeys["oauthbearer"]...)
	maps.Copy(c, flags)

	named := cmp.Or(flags.firstSet(loginKeys["password"]...), flags.firstSet(loginKeys["gssapi"]...), flags.firstSet(loginKeys["oauthbearer"]...))
	switch {
	case named == "" || !hasOwnLogin:
	case !c.protocol().SASL() && flags["security.protocol"] == "":
		return Usage("-X %s has no effect, because the client properties log in with a certificate: add -X security.protocol=SASL_SSL", named)
	case c.protocol().SASL() && flags["sasl.mechanism"] == "" && flags.firstSet(loginKeys[c.loginKind()]...) == "":
		return Usage("-X %s has no effect with the mechanism of the client properties: add -X sasl.mechanism=NAME", named)
	}
	return nil
}
