package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

// The broker settings that decide what a cluster link may take from its Host.
const (
	LinkSecretsKey = "pawl.link.secrets.dir"
	LinkAWSKey     = "pawl.link.aws.credentials.enable"
)

// packedClient is a client's properties with the contents of the files that they name.
type packedClient struct {
	Properties Properties
	Files      map[string][]byte
}

// secretReference matches a value that stands for a file in Host.SecretsDir.
var secretReference = regexp.MustCompile(`^\s*\$\{secret:(\w[\w.-]*)\}\s*$`)

// secretKeys matches the keys that may have a reference. Errors may quote the values of others.
var secretKeys = regexp.MustCompile(`\.(username|password|jaas\.config|token|client\.id|client\.secret|key|certificate\.chain|certificates|pem|location|keytab)$`)

func isPath(key string) bool {
	return strings.HasSuffix(key, ".location") || key == keytabKey || key == "keyTab" || key == krb5ConfKey
}

// PackClient checks a client's properties, and encodes them with the files that they name, for a client on another
// machine. The result is a secret. A value ${secret:NAME} stays a reference, and leaves the check to that machine.
func PackClient(props Properties) (_ []byte, err error) {
	if strings.EqualFold(strings.TrimSpace(props["sasl.mechanism"]), kerberos.Mechanism) {
		props = maps.Clone(props)
		props[krb5ConfKey] = cmp.Or(props[krb5ConfKey], systemKrb5Conf())
	}
	packed := packedClient{props, map[string][]byte{}}
	collect := func(path string) (_ []byte, err error) {
		if path == strings.TrimSpace(props[krb5ConfKey]) { // packed as one file with its includes
			config, readErr := kerberos.ReadConfig(path, readFileOrPipe)
			packed.Files[path], err = config.Text(), cmp.Or(readErr, config.IncludeErr)
		} else if packed.Files[path] == nil {
			packed.Files[path], err = readFileOrPipe(path)
		}
		return packed.Files[path], err
	}
	hasReference := false
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if strings.Contains(props[key], "${secret:") {
			if hasReference = true; !secretReference.MatchString(props[key]) || !secretKeys.MatchString(key) {
				return nil, &KeyError{key, errors.New("${secret:NAME} must be the whole value of a credential or a location, and NAME a file name without a directory")}
			}
		}
	}
	if hasReference {
		err = collectPaths(props, collect)
	} else {
		_, _, err = Host{AWSKeys: noAWSKeys}.newClient(settings{props: props, packedFile: collect})
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(packed)
}

// collectPaths passes the files that the properties and their JAAS options name to collect.
func collectPaths(props Properties, collect func(path string) ([]byte, error)) error {
	modules, _ := parseJAAS(props["sasl.jaas.config"]) // a reference has none
	for _, m := range append(modules, loginModule{options: props}) {
		for _, key := range slices.Sorted(maps.Keys(m.options)) {
			if path := strings.TrimSpace(m.options[key]); isPath(key) && path != "" && !secretReference.MatchString(path) {
				if _, err := collect(path); err != nil {
					return &KeyError{key, err}
				}
			}
		}
	}
	return nil
}

// PackedClient is Client for a result of PackClient. It opens no file outside h.SecretsDir, so the creator of a cluster
// link cannot use the broker's keys. New connections use the present contents of those files.
func (h Host) PackedClient(encoded []byte) (*tls.Config, sasl.Mechanism, error) {
	m := &packedMechanism{host: h}
	if len(encoded) > 0 && json.Unmarshal(encoded, &m.packed) != nil {
		return nil, nil, errors.New("the packed client properties are malformed")
	}
	cfg, current, err := m.load()
	if current == nil {
		return cfg, nil, err
	}
	m.name = current.Name()
	return cfg, m, err
}

// packedMechanism replaces its mechanism when a secret has changed.
type packedMechanism struct {
	host   Host
	packed packedClient
	name   string

	mu       sync.Mutex
	resolved Properties // those of current
	current  sasl.Mechanism
}

func (m *packedMechanism) Name() string { return m.name }

func (m *packedMechanism) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	_, current, err := m.load()
	if err != nil {
		return nil, nil, err
	}
	return current.Authenticate(ctx, addr)
}

// load returns a TLS configuration only at its first call, since that reloads its stores itself.
func (m *packedMechanism) load() (cfg *tls.Config, _ sasl.Mechanism, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	props := Properties{}
	var emptySecret error
	for key, value := range m.packed.Properties {
		if props[key] = value; secretKeys.MatchString(key) && !isPath(key) && secretReference.MatchString(value) {
			content, err := m.readFile(value)
			if err != nil {
				return nil, nil, &KeyError{key, err}
			}
			props[key] = FileValue(key, string(content))
			if props[key] == "" && strings.HasPrefix(key, "sasl.") { // a key store's password may be empty
				emptySecret = &KeyError{key, fmt.Errorf("the file of %s is empty", value)}
			}
		}
	}
	if m.current != nil && maps.Equal(props, m.resolved) {
		return nil, m.current, nil
	}
	cfg, current, err := m.host.newClient(settings{props: props, packedFile: m.readFile})
	if err != nil {
		return nil, nil, cmp.Or(emptySecret, err)
	}
	m.resolved, m.current = props, current
	return cfg, current, nil
}

// readFile returns the content of a packed file or of a reference.
func (m *packedMechanism) readFile(path string) ([]byte, error) {
	if match := secretReference.FindStringSubmatch(path); match != nil {
		return m.host.readSecret(match[1])
	}
	content, ok := m.packed.Files[path]
	if !ok {
		return nil, fmt.Errorf("%s was not packed with the client properties", path)
	}
	return content, nil
}

func (h Host) readSecret(name string) ([]byte, error) {
	if h.SecretsDir == "" {
		return nil, fmt.Errorf("${secret:%s} needs %s on every broker", name, LinkSecretsKey)
	}
	return readWithin(h.SecretsDir, name, LinkSecretsKey)
}

// readWithin follows a symbolic link only within dir, which is the value of the setting dirKey.
func readWithin(dir, name, dirKey string) ([]byte, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %v", dirKey, err)
	}
	defer root.Close()
	if info, err := root.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s in %s is not a regular file", name, dirKey)
	}
	f, err := root.Open(name)
	if err != nil {
		return nil, fmt.Errorf("%s: %v", dirKey, err)
	}
	defer f.Close()
	return readStoreOrText(f)
}
