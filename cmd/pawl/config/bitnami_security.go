package config

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// This file does for pawl what the startup scripts of Bitnami's Kafka image do for Kafka: it derives TLS and
// SASL keys from mounted certificates and from variables with users and passwords. bitnami.go has collected
// those in l.bitnami. A derived key never replaces one that the operator has set.
//
// The image has separate credentials for three kinds of listener: the client listeners, the inter-broker
// listener and the controller listener. Each password becomes part of a JAAS entry for the PLAIN mechanism,
// and a user that a new cluster creates for the SCRAM mechanisms.

const (
	clientUsers, clientPasswords         = "KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"
	interBrokerUser, interBrokerPassword = "KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD"
	controllerUser, controllerPassword   = "KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD"

	mechanismsKey  = "sasl.enabled.mechanisms"
	bitnamiDefault = "the default of Bitnami's image"
)

// credentialVariables are three pairs of user and password variables: for clients, for the inter-broker
// listener and for the controller listener. checkCredentialsAreUsed relies on this order.
var credentialVariables = []string{clientUsers, clientPasswords, interBrokerUser, interBrokerPassword, controllerUser, controllerPassword}

// account is a SASL user. from names the variable that holds the password, for use in messages.
type account struct{ user, password, from string }

// secureBitnami derives the TLS and SASL keys. It does nothing unless the environment configures TLS, SASL or
// listeners through the image's variables. The image's default passwords are public, so pawl does not use
// them.
func (l *loader) secureBitnami() error {
	b := l.bitnami
	if b == nil {
		return nil
	}
	// Listeners that are configured by KAFKA_CFG_ variables also turn on the image's security defaults.
	for _, key := range []string{"listeners", "listener.security.protocol.map"} {
		b.secured = b.secured || strings.HasPrefix(l.values[key].from, fromEnvironment+bitnamiPrefix)
	}
	if !b.secured {
		return nil
	}
	const interBrokerKey = "inter.broker.listener.name"
	// The image's inter-broker listener is INTERNAL by default. That is applied only if INTERNAL has TLS or
	// SASL.
	if _, given := l.values["security.inter.broker.protocol"]; !given && isSecure(l.protocol("INTERNAL")) {
		l.fill(setting{interBrokerKey, "INTERNAL", bitnamiDefault})
	}
	// interBroker and controller are listener names. The controller listener is the first of
	// controller.listener.names, or CONTROLLER if that list is empty.
	interBroker := strings.ToUpper(cmp.Or(l.text(interBrokerKey), l.text("security.inter.broker.protocol")))
	controller := strings.ToUpper(append(splitList(l.text("controller.listener.names")), "CONTROLLER")[0])
	listeners := []string{interBroker, controller}
	for _, e := range endpoints(l.text("listeners") + "," + l.text("advertised.listeners")) {
		listeners = append(listeners, strings.ToUpper(e.name))
	}
	listeners = slices.Compact(slices.Sorted(slices.Values(listeners)))
	if err := l.fillStores(listeners); err != nil {
		return err
	}
	return l.fillUsers(slices.DeleteFunc(listeners, func(name string) bool { return !l.protocol(name).SASL() }), interBroker, controller)
}

// fill applies s unless its key is already set. In that case it warns that the operator's variable has no
// effect, unless s is only a default of the image.
func (l *loader) fill(s setting) {
	if old, set := l.values[s.key]; !set {
		l.values[s.key] = s
	} else if s.from != bitnamiDefault {
		l.warnings = append(l.warnings, fmt.Sprintf("%s does not apply to %s, which %s sets", s.from, s.key, old.from))
	}
}

// fillStores sets the TLS key store and trust store, if any of the named listeners uses TLS. It looks in the
// certificate directories for the file names that the image expects. As in the image, a listener with the
// protocol SSL makes client certificates required by default.
func (l *loader) fillStores(listeners []string) error {
	if !slices.ContainsFunc(listeners, func(name string) bool { return l.protocol(name).TLS() }) {
		return nil
	}
	if slices.ContainsFunc(listeners, func(name string) bool { return l.protocol(name) == "SSL" }) {
		l.fill(setting{"ssl.client.auth", "required", bitnamiDefault})
	}
	// Each entry is a key and the name of the file that supplies it.
	files := [][2]string{{"ssl.keystore.location", "kafka.keystore.jks"}, {"ssl.truststore.location", "kafka.truststore.jks"}}
	if strings.EqualFold(l.text("ssl.keystore.type"), "PEM") {
		files = [][2]string{{"ssl.keystore.key", "kafka.keystore.key"}, {"ssl.keystore.certificate.chain", "kafka.keystore.pem"}, {"ssl.truststore.location", "kafka.truststore.pem"}}
	}
	// Leave a store alone if the operator has configured it: given[true] says so for the key store, and
	// given[false] for the trust store. ssl.truststore.location needs no test here, because fill does not
	// replace a key that is set.
	given := map[bool]bool{
		true:  l.values["ssl.keystore.location"].value+l.values["ssl.keystore.key"].value != "",
		false: l.values["ssl.truststore.certificates"].value != "",
	}
	for _, file := range files {
		key, name := file[0], file[1]
		i := slices.IndexFunc(l.bitnami.certDirs, func(dir string) bool { return exists(filepath.Join(dir, name)) })
		if i < 0 || given[strings.HasPrefix(key, "ssl.keystore.")] {
			continue
		}
		value := filepath.Join(l.bitnami.certDirs[i], name)
		// The PEM keys take the file's content instead of its path.
		if !strings.HasSuffix(key, ".location") {
			text, err := os.ReadFile(value)
			if err != nil {
				return fmt.Errorf("%w: %s: %w", ErrValue, key, err)
			}
			value = string(text)
		}
		l.fill(setting{key, value, bitnamiDefault})
	}
	return nil
}

// fillUsers turns the credential variables into settings: a JAAS entry for each SASL listener and mechanism,
// and pawl.bootstrap.scram.users, the SCRAM users that a new cluster creates. listeners names the listeners
// that use SASL. interBroker and controller name the listeners with those roles.
func (l *loader) fillUsers(listeners []string, interBroker, controller string) error {
	b := l.bitnami
	clients, err := b.clients()
	if err != nil {
		return err
	}
	// A dedicated controller is exempt from the check: it needs the credentials of listeners that only the
	// brokers have, because it creates their SCRAM users.
	if l.text("process.roles") != "controller" {
		if err := l.checkCredentialsAreUsed(listeners, interBroker, controller); err != nil {
			return err
		}
	}
	mechanisms := cmp.Or(l.values[mechanismsKey].value, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
	if len(listeners) > 0 {
		l.fill(setting{mechanismsKey, mechanisms, bitnamiDefault})
	}
	interBrokerMechanism, controllerMechanism := l.text("sasl.mechanism.inter.broker.protocol"), l.text("sasl.mechanism.controller.protocol")
	// broker is the account with which nodes log in on the inter-broker listener, and voter the one for the
	// controller listener. Each is a list, which is empty if the password is not set.
	broker, voter := b.node(interBrokerUser, interBrokerPassword, "user"), b.node(controllerUser, controllerPassword, "controller_user")
	for _, name := range listeners {
		prefix := "listener.name." + strings.ToLower(name) + "."
		enabled := cmp.Or(l.values[prefix+mechanismsKey].value, mechanisms)
		switch name {
		case controller:
			l.fillJAAS(prefix, controllerMechanism, nil, voter)
		case interBroker:
			l.fillJAAS(prefix, enabled+","+interBrokerMechanism, clients, broker)
		default:
			l.fillJAAS(prefix, enabled, clients, nil)
		}
		// Collect the mechanisms of all client listeners: clients need a SCRAM user for each SCRAM
		// mechanism.
		if name != controller {
			mechanisms += "," + enabled
		}
	}
	users := scramUsers{}
	if err := cmp.Or(users.add(mechanisms, clients), users.add(interBrokerMechanism, broker), users.add(controllerMechanism, voter)); err != nil {
		return err
	}
	// Messages attribute the setting to the password variable of the first account.
	if len(users) > 0 {
		l.fill(setting{"pawl.bootstrap.scram.users", strings.Join(slices.Sorted(maps.Values(users)), ";"), fromEnvironment + slices.Concat(clients, broker, voter)[0].from})
	}
	return nil
}

// checkCredentialsAreUsed looks for credentials whose listener does not use SASL, since the operator would
// wrongly believe that listener to be protected. listeners names the listeners that use SASL. Unused client
// credentials are an error. Unused inter-broker or controller credentials are an error if no listener uses
// SASL, and otherwise a warning.
func (l *loader) checkCredentialsAreUsed(listeners []string, interBroker, controller string) error {
	used := []bool{ // client, inter-broker and controller: one for each pair of credentialVariables
		slices.ContainsFunc(listeners, func(name string) bool { return name != controller }),
		slices.Contains(listeners, interBroker), slices.Contains(listeners, controller),
	}
	for i, name := range credentialVariables {
		if l.bitnami.credentials[name] == "" || used[i/2] {
			continue
		}
		problem := fmt.Sprintf("%s%s has no effect, because its listener does not use SASL in listener.security.protocol.map", fromEnvironment, name)
		// i/2 is the index of the variable's pair, and pair 0 is the clients'.
		if !used[0] && (i/2 == 0 || len(listeners) == 0) {
			return fmt.Errorf("%w: %s; remove the variable to accept that", ErrUnsupported, problem)
		}
		l.warnings = append(l.warnings, problem)
	}
	return nil
}

// clients pairs the client users with their passwords.
func (b *bitnami) clients() (accounts []account, err error) {
	split := func(list string) []string {
		return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
	}
	users, passwords := split(b.credentials[clientUsers]), split(b.credentials[clientPasswords])
	if len(users) == 0 && len(passwords) > 0 {
		users = []string{"user"}
	}
	if len(users) != len(passwords) {
		return nil, fmt.Errorf("%w: %s has %d entries, and %s has %d; pawl has no default password", ErrValue, clientUsers, len(users), clientPasswords, len(passwords))
	}
	for i, user := range users {
		accounts = append(accounts, account{user, passwords[i], clientPasswords})
	}
	return accounts, nil
}

// node returns the account with which nodes log in to each other, as a list of one. It returns nil if the
// password variable is not set.
func (b *bitnami) node(userVariable, passwordVariable, defaultUser string) []account {
	if b.credentials[passwordVariable] == "" {
		return nil
	}
	return []account{{cmp.Or(b.credentials[userVariable], defaultUser), b.credentials[passwordVariable], passwordVariable}}
}

// mechanismSet returns the distinct SASL mechanisms of a comma-separated list, in upper case and sorted.
func mechanismSet(list string) []string {
	return slices.Compact(slices.Sorted(slices.Values(splitList(strings.ToUpper(list)))))
}

var jaasEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// fillJAAS sets sasl.jaas.config of the listener with the given key prefix, for each PLAIN or SCRAM
// mechanism that needs it. clients are the users that PLAIN accepts; node is the account, if any, with
// which this node logs in.
func (l *loader) fillJAAS(prefix, mechanisms string, clients, node []account) {
	for _, mechanism := range mechanismSet(mechanisms) {
		// A SCRAM entry has only this node's login, since SCRAM users are stored in the metadata. A PLAIN
		// entry also lists every user that it accepts. An entry without any account is not written.
		entry, accounts := "scram.ScramLoginModule required", node
		option := func(name, value string) {
			entry += ` "` + jaasEscaper.Replace(name) + `"="` + jaasEscaper.Replace(value) + `"`
		}
		if mechanism == "PLAIN" {
			entry, accounts = "plain.PlainLoginModule required", slices.Concat(clients, node)
			for _, a := range accounts {
				option("user_"+a.user, a.password)
			}
		} else if !strings.HasPrefix(mechanism, "SCRAM-SHA-") {
			continue
		}
		for _, a := range node {
			option("username", a.user)
			option("password", a.password)
		}
		if len(accounts) > 0 {
			l.fill(setting{prefix + strings.ToLower(mechanism) + ".sasl.jaas.config", "org.apache.kafka.common.security." + entry + ";", fromEnvironment + accounts[0].from})
		}
	}
}

// scramUsers has the entries of pawl.bootstrap.scram.users, by mechanism and user.
type scramUsers map[[2]string]string

// add adds an entry for each account under each SCRAM mechanism in the comma-separated list. It ignores
// other mechanisms.
func (u scramUsers) add(mechanisms string, accounts []account) error {
	for _, mechanism := range mechanismSet(mechanisms) {
		for i := 0; i < len(accounts) && strings.HasPrefix(mechanism, "SCRAM-SHA-"); i++ {
			a := accounts[i]
			id, entry := [2]string{mechanism, a.user}, mechanism+`=[name="`+a.user+`",password="`+a.password+`"]`
			switch {
			case strings.Contains(a.user+a.password, `"`):
				return fmt.Errorf("%s%s: %w: a SCRAM user that is created at startup cannot have a quotation mark in its name or password", fromEnvironment, a.from, ErrValue)
			case u[id] != "" && u[id] != entry:
				return fmt.Errorf("%s%s: %w: the SCRAM user %q has two passwords", fromEnvironment, a.from, ErrValue, a.user)
			}
			u[id] = entry
		}
	}
	return nil
}

// hint returns a suffix for the error about a missing security key, which names the variables or files from
// which Bitnami's image would take it. It returns "" if there are none, or if the image's security defaults
// do not apply. b may be nil.
func (b *bitnami) hint(key string) string {
	switch {
	case b == nil || !b.secured:
	case strings.HasSuffix(key, ".sasl.jaas.config"):
		return fmt.Sprintf("; or set %s, %s or %s, which have no defaults in pawl", clientPasswords, interBrokerPassword, controllerPassword)
	case strings.HasSuffix(key, "store.location"):
		return "; or mount kafka.keystore.jks and kafka.truststore.jks in " + strings.Join(b.certDirs, " or ")
	}
	return ""
}
