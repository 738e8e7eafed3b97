package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file lets pawl run with an environment that was written for Bitnami's Kafka container image. That
// image has three kinds of variables:
//
//   - Generic variables: KAFKA_CFG_FOO_BAR sets the key foo.bar.
//   - Dedicated variables, such as KAFKA_TLS_TYPE, set particular keys and override the generic ones.
//   - Credential variables hold SASL users and passwords.
//
// takeBitnami translates the first two kinds to configuration keys. The keys for credentials and certificates
// depend on the listeners, so secureBitnami derives them later, when all sources have been read.

// bitnamiPrefix begins the variables that Bitnami's image turns into keys.
const bitnamiPrefix = "KAFKA_CFG_"

// imageDataDir is the default of pawl's container image.
const imageDataDir = "/var/lib/pawl/data"

// bitnami holds what takeBitnami has read and secureBitnami needs later.
type bitnami struct {
	// credentials holds the values of the credential variables that are set, by name.
	credentials map[string]string
	// certDirs are searched, in order, for the TLS key store and trust store.
	certDirs []string
	// secured is set if the environment configures TLS, SASL or listeners in the image's way. The image's
	// security defaults then apply.
	secured bool
}

// tlsVariables maps variables of Bitnami's image to the keys that they set.
var tlsVariables = map[string][]string{
	"KAFKA_CERTIFICATE_PASSWORD": {"ssl.key.password", "ssl.keystore.password", "ssl.truststore.password"},
	"KAFKA_TLS_CLIENT_AUTH":      {"ssl.client.auth"},
	"KAFKA_TLS_TRUSTSTORE_FILE":  {"ssl.truststore.location"},
	"KAFKA_TLS_TYPE":             {"ssl.keystore.type", "ssl.truststore.type"},
}

var (
	// listenerAuthVariable matches the variable that sets ssl.client.auth for the listener that it names.
	listenerAuthVariable = regexp.MustCompile(`^KAFKA_TLS_(.+)_CLIENT_AUTH$`)
	// voterDirectory is the directory id that ends each entry of KAFKA_INITIAL_CONTROLLERS.
	voterDirectory = regexp.MustCompile(`:[\w-]{22}(,|$)`)
	// protocolInKey restores the listener names SASL_SSL and SASL_PLAINTEXT in a key, after keyOfVariable
	// has turned their underscores into dots.
	protocolInKey = strings.NewReplacer("name.sasl.ssl.", "name.sasl_ssl.", "name.sasl.plaintext.", "name.sasl_plaintext.")
)

// takeBitnami applies the variables of Bitnami's image, and removes them from variables. If the environment
// turns out to be for that image, it also sets l.bitnami, reads the server.properties that is mounted at
// Bitnami's path, and makes Bitnami's volume the default data directory.
func (l *loader) takeBitnami(variables map[string]string) error {
	if err := readVariableFiles(variables); err != nil {
		return err
	}
	count := len(variables) // before Bitnami's variables are removed
	pop := func(name string) string {
		defer delete(variables, name)
		return variables[name]
	}
	volume := cmp.Or(pop("KAFKA_VOLUME_DIR"), "/bitnami/kafka")
	mounted := cmp.Or(pop("KAFKA_MOUNTED_CONF_DIR"), filepath.Join(volume, "config"))
	b := &bitnami{credentials: map[string]string{}, certDirs: []string{filepath.Join(mounted, "certs"), cmp.Or(pop("KAFKA_CERTS_DIR"), "/opt/bitnami/kafka/config/certs")}}
	l.imageClusterID = cmp.Or(pop("KAFKA_KRAFT_CLUSTER_ID"), l.imageClusterID)
	pop("KAFKA_CLIENT_LISTENER_NAME") // these two configure only the image's own client scripts
	pop("KAFKA_CLIENT_SASL_MECHANISM")

	settings := b.extract(variables)
	inImage := variables[configDirVariable] != "" // pawl's container image sets this variable
	// The environment is for Bitnami's image if one of its variables was removed above, or if pawl runs in
	// its own image and finds a server.properties at Bitnami's path. Otherwise there is nothing to do.
	if len(variables) == count && (!inImage || !exists(filepath.Join(mounted, "server.properties"))) {
		return nil
	}
	l.bitnami = b
	// Put the data in Bitnami's volume if that exists and the operator has not chosen a directory. before
	// remembers the value of log.dirs up to here, because the node may already have data there.
	_, given := l.values["log.dirs"]
	before := setting{"log.dirs", l.text("log.dirs"), cmp.Or(l.values["log.dirs"].from, "default")}
	if exists(volume) && (!given || before.value == imageDataDir) {
		l.values["log.dirs"] = setting{"log.dirs", filepath.Join(volume, "data"), "the volume " + volume}
	}
	if err := l.takeMountedFile(mounted); err != nil {
		return err
	}
	for _, s := range settings {
		if err := l.takeVariable(s); err != nil {
			return err
		}
	}
	l.keepUsedDataDir(before)
	return nil
}

// extract removes the generic, dedicated and credential variables from variables. It stores the credentials
// in b, and returns the other settings in ascending precedence: generic ones first, then dedicated ones. A
// dedicated variable that is empty sets nothing.
func (b *bitnami) extract(variables map[string]string) []setting {
	var keys, overrides []setting
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		// targets are the keys that a dedicated variable sets.
		value, targets := variables[name], tlsVariables[name]
		if m := listenerAuthVariable.FindStringSubmatch(name); m != nil {
			targets = []string{"listener.name." + strings.ToLower(m[1]) + ".ssl.client.auth"}
		}
		switch rest, isKey := strings.CutPrefix(name, bitnamiPrefix); {
		case isKey:
			keys = append(keys, setting{protocolInKey.Replace(keyOfVariable(rest)), value, fromEnvironment + name})
		case name == "KAFKA_INITIAL_CONTROLLERS":
			targets, value = []string{votersKey}, voterDirectory.ReplaceAllString(value, "$1")
		case targets != nil: // a TLS variable
			b.secured = b.secured || value != ""
		case !slices.Contains(credentialVariables, name):
			continue // not one of Bitnami's, so it stays in variables
		case value != "":
			b.credentials[name], b.secured = value, true
		}
		for i := 0; i < len(targets) && value != ""; i++ {
			overrides = append(overrides, setting{targets[i], value, fromEnvironment + name})
		}
		delete(variables, name)
	}
	return slices.Concat(keys, overrides)
}

// keepUsedDataDir keeps a node from starting with an empty directory after an upgrade. Releases that ignored
// Bitnami's variables wrote the node's data to before, the log.dirs that applies without them. If the data is
// there and not in the new directory, keepUsedDataDir sets log.dirs back to before.
func (l *loader) keepUsedDataDir(before setting) {
	dir := l.text("log.dirs")
	// Keep the new value if the earlier directory has no data, or if a different new one has data too.
	if !anyFormatted(before.value) || dir != before.value && anyFormatted(dir) {
		return
	}
	if dir != before.value {
		l.warnings = append(l.warnings, fmt.Sprintf("%s: not using %s, because the node's data is in %s", l.values["log.dirs"].from, dir, before.value))
	}
	l.values["log.dirs"] = before
}

// readVariableFiles replaces NAME_FILE by NAME with the file's content, as for Docker secrets.
func readVariableFiles(variables map[string]string) error {
	for _, name := range slices.Concat(credentialVariables, slices.Sorted(maps.Keys(tlsVariables)), []string{"KAFKA_KRAFT_CLUSTER_ID"}) {
		if path := variables[name+"_FILE"]; path != "" {
			content, err := os.ReadFile(path)
			if err != nil { // without the path, which may be a password given by mistake
				return fmt.Errorf("%s%s_FILE: %w: want a readable file: %w", fromEnvironment, name, ErrValue, errors.Unwrap(err))
			}
			variables[name] = strings.TrimRight(string(content), "\r\n")
			delete(variables, name+"_FILE")
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
