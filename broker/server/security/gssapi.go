package security

// This file turns Kafka's Kerberos settings into the two sides of SASL/GSSAPI.

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

const (
	kerberosModule = "com.sun.security.auth.module.Krb5LoginModule"
	krb5ConfKey    = "java.security.krb5.conf"
	keytabKey      = "sasl.kerberos.keytab" // librdkafka's, for clients only
	serviceNameKey = "sasl.kerberos.service.name"
	localRulesKey  = "sasl.kerberos.principal.to.local.rules"
)

// defaultMechanism returns Kafka's default, GSSAPI, if there is a JAAS entry for it, and otherwise "".
func (s settings) defaultMechanism() string {
	if options, _ := s.withMechanism(kerberos.Mechanism).jaasOptions(); options == nil {
		return ""
	}
	return kerberos.Mechanism
}

// systemKrb5Conf returns the path of this machine's krb5.conf, or "" if it has none.
func systemKrb5Conf() string {
	path := "/etc/krb5.conf"
	if _, err := os.Stat(path); err != nil {
		path = ""
	}
	return cmp.Or(os.Getenv("KRB5_CONFIG"), path)
}

func (s settings) kerberosConfig(log *slog.Logger) (kerberos.Config, error) {
	path := s.get(krb5ConfKey)
	switch {
	case s.packedFile != nil && path == "":
		return kerberos.Config{}, nil
	case s.packedFile != nil: // whose includes must not reach the broker's files
		text, err := s.packedFile(path)
		return kerberos.ParseConfig(string(text)), err
	}
	config, err := kerberos.ReadConfig(cmp.Or(path, systemKrb5Conf()), readRegularFile)
	if config.IncludeErr != nil && s.listener != "" { // another program's file must not keep a node from starting
		log.Error("continuing without a part of krb5.conf", slog.Any("err", config.IncludeErr))
		return config, nil
	}
	return config, cmp.Or(err, config.IncludeErr)
}

// kerberosLogin is what the settings say about the own identity.
type kerberosLogin struct {
	config    kerberos.Config
	principal kerberos.Principal // zero if a ticket cache is to supply it
	keytab    *kerberos.Keytab   // nil if a ticket cache is used
}

func newKerberosLogin(s settings, options Properties, log *slog.Logger) (l kerberosLogin, err error) {
	if l.config, err = s.kerberosConfig(log); err != nil {
		return l, s.errorf(krb5ConfKey, "%w", err)
	}
	read := s.packedFile
	if read == nil {
		read = readRegularFile
	}

	key, path := keytabKey, s.get(keytabKey)
	if path == "" {
		key = s.jaasKey()
		if strings.EqualFold(options["useKeyTab"], "true") {
			path = strings.TrimPrefix(options["keyTab"], "file:")
		}
	}
	needsKeytab := s.listener != "" || s.packedFile != nil || options["keyTab"] != "" && !strings.EqualFold(options["useTicketCache"], "true")
	if path == "" && needsKeytab {
		return l, s.errorf(key, `GSSAPI needs a keytab, as in: %s required useKeyTab=true keyTab="FILE" principal="NAME@REALM";`, kerberosModule)
	}
	if name := cmp.Or(s.get("sasl.kerberos.principal"), options["principal"]); name != "" || path != "" {
		if l.principal, err = kerberos.ParsePrincipal(name, l.config.DefaultRealm()); err != nil {
			return l, s.errorf(key, "%w", err)
		}
	}
	if path != "" {
		if l.keytab, err = kerberos.NewKeytab(l.principal, func() ([]byte, error) { return read(path) }, log); err != nil {
			return l, s.errorf(key, "keytab: %w", err)
		}
	}
	return l, nil
}

func newKerberosInitiator(s settings, options Properties, log *slog.Logger) (sasl.Mechanism, error) {
	l, err := newKerberosLogin(s, options, log)
	if err != nil {
		return nil, err
	}
	service := cmp.Or(s.get(serviceNameKey), options["serviceName"], "kafka")
	if inJAAS := options["serviceName"]; inJAAS != "" && inJAAS != service {
		return nil, s.errorf(serviceNameKey, "differs from the JAAS option serviceName")
	}
	if l.keytab != nil {
		return kerberos.NewInitiator(l.config, l.keytab, service), nil
	}
	cache := cmp.Or(options["ticketCache"], os.Getenv("KRB5CCNAME"), l.config.DefaultCache())
	switch kind, _, _ := strings.Cut(cache, ":"); kind {
	case "KEYRING", "KCM", "DIR", "API", "MEMORY", "MSLSA":
		return nil, fmt.Errorf("the ticket cache %s is not a file; set KRB5CCNAME=FILE:PATH for both kinit and pawl, or name a keytab", cache)
	}
	read := func() ([]byte, error) { return readRegularFile(strings.TrimPrefix(cache, "FILE:")) }
	return kerberos.NewInitiator(l.config, kerberos.TicketCache{Read: read, Owner: l.principal}, service), nil
}

// kerberosVerifier is the server side of SASL/GSSAPI.
type kerberosVerifier struct {
	keytab  *kerberos.Keytab
	replays *kerberos.ReplayCache
	rules   localRules
}

func newKerberosVerifier(s settings, options Properties, o Options) (*kerberosVerifier, error) {
	l, err := newKerberosLogin(s, options, o.Log)
	if err != nil {
		return nil, err
	}
	if len(l.principal.Components) != 2 {
		return nil, s.errorf(s.jaasKey(), "a listener's principal must have the form SERVICE/HOST@REALM, unlike %s", l.principal)
	}
	rules, err := parseLocalRules(s.getList(localRulesKey), cmp.Or(l.config.DefaultRealm(), l.principal.Realm))
	if err != nil {
		return nil, s.errorf(localRulesKey, "%w", err)
	}
	return &kerberosVerifier{l.keytab, o.replays, rules}, nil
}

func (v *kerberosVerifier) begin() Exchange {
	acceptor := kerberos.Acceptor{Keytab: v.keytab, Replays: v.replays}
	return func(message []byte) ([]byte, Identity, error) {
		challenge, done, err := acceptor.Step(message)
		if err == nil && !done {
			return challenge, Identity{}, nil
		}
		principal, ruleErr := v.rules.principal(acceptor.Client)
		if err = cmp.Or(err, ruleErr); err != nil {
			return nil, Identity{}, &loginError{principal, err}
		}
		return nil, Identity{Principal: principal}, nil
	}
}

// KerberosHost returns the host in the listener's Kerberos principal, or "" without GSSAPI. Clients ask for a ticket by
// the name under which they reach the listener, so it must be this one.
func (l *Listener) KerberosHost() string {
	if v, ok := l.verifiers[kerberos.Mechanism].(*kerberosVerifier); ok {
		return v.keytab.Principal.Components[1]
	}
	return ""
}
