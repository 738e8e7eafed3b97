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

// This file lets pawl run with an environment written for Bitnami's Kafka container image, by translating
// that image's variables to configuration keys.

// bitnamiPrefix begins the variables that Bitnami's image turns into keys.
const bitnamiPrefix = "KAFKA_CFG_"

// imageDataDir is the default of pawl's container image.
const imageDataDir = "/var/lib/pawl/data"

// bitnami is the part of an environment for Bitnami's image that applies only once the listeners are known.
// secureBitnami turns it into keys after all other sources have been read.
type bitnami struct {
	// credentials has those of credentialVariables that are set.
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

// takeBitnami applies the variables of Bitnami's image, and removes them from variables. In a Bitnami setup
// it also sets l.bitnami, reads the server.properties that is mounted at Bitnami's path, and makes Bitnami's
// volume the default data directory.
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
	// This is not a Bitnami setup if no variable was consumed above, unless pawl's own image finds a
	// server.properties mounted at Bitnami's path.
	if len(variables) == count && (!inImage || !exists(filepath.Join(mounted, "server.properties"))) {
		return nil
	}
	l.bitnami = b
	// Keep the data in Bitnami's volume if that exists and the operator has not chosen a directory. before
	// is the earlier choice, which keepUsedDataDir may restore.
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

// extract removes from variables those of Bitnami's image that set keys or credentials. It stores the
// credentials in b, and returns the settings in ascending precedence: first the generic KAFKA_CFG_
// variables, then the dedicated ones such as KAFKA_TLS_TYPE. A dedicated variable that is empty sets
// nothing.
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

// keepUsedDataDir restores before, the log.dirs that applies without Bitnami's variables, if the node's
// data is there and not in the new directory. Releases that ignored those variables wrote it there.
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
