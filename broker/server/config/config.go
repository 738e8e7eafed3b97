// Package config loads the configuration of pawl serve. In order of precedence the
// sources are flags, --set, the environment, a server.properties file and defaults.
// Keys have Kafka's names; those specific to pawl begin with "pawl.".
//
// Package metadata defines and validates the keys that the broker core reads. This
// package adds those that only the host needs, which is the process around the core.
//
// A loader collects the settings of all sources in its map of values, and then builds
// a Serve from them. pawl also accepts the environment variables of two container
// images, Apache Kafka's and Bitnami's. The peer listener is the one port on which
// pawl's nodes talk to each other.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/broker/server/internal/httpconfig"
	"github.com/pawlbroker/pawl/broker/server/security"
)

var (
	// ErrUnknown reports an unknown key.
	ErrUnknown = errors.New("unknown configuration")
	// ErrValue reports an invalid value.
	ErrValue = errors.New("invalid configuration")
	// ErrUnsupported reports a setting that pawl can neither honour nor safely ignore.
	ErrUnsupported = errors.New("not supported")
)

// Serve is the configuration of pawl serve.
type Serve struct {
	DataDir   string          // metadata.log.dir, or the first of log.dirs
	Listen    string          // host:port, of listeners; an empty host is every address
	Advertise string          // host:port, of advertised.listeners; empty: the address that the client connected to
	NodeID    metadata.NodeID // node.id
	Rack      string          // broker.rack
	ClusterID string          // cluster.id; empty: the data directory's, or a generated one
	HTTP      string          // pawl.http.listen; empty: none
	Registry  string          // pawl.registry.listen; empty: none
	Proxy     string          // pawl.proxy.listen; empty: none
	RecordDir string          // pawl.record.dir; empty: nothing is recorded

	// ProposedClusterID is a variable CLUSTER_ID that is no UUID; see standalone.Config.
	ProposedClusterID string

	MoreDirs     []string // log.dirs without DataDir
	MetadataOnly bool     // DataDir is not one of log.dirs

	// Listeners are the client listeners, unless there is only one named PLAINTEXT. Listen
	// and Advertise are those of the first.
	Listeners []Listener
	// Security has the TLS and SASL settings, including secrets.
	Security map[string]string

	PeerListen    string       // pawl.peer.listen; empty: this node's address in Controllers
	PeerAdvertise string       // pawl.peer.advertise; empty: that address, or PeerListen; port 0: the bound port
	Controllers   []Controller // controller.quorum.voters; empty: this node alone

	BootstrapServers []string      // controller.quorum.bootstrap.servers, if the node joins through them
	Role             metadata.Role // process.roles; empty: both broker and controller

	MemoryMax             int64         // pawl.memory.max, in bytes
	CheckpointBytes       int64         // pawl.checkpoint.bytes
	RecordMaxBytes        int64         // pawl.record.max.bytes
	MaxConnections        int           // max.connections
	ConnectionsMaxIdle    time.Duration // connections.max.idle.ms
	SocketRequestMaxBytes int           // socket.request.max.bytes
	MaxDecompressedBytes  int           // of a produced batch; derived from the size settings

	MessageMaxBytes  int32 // message.max.bytes
	NumPartitions    int32 // num.partitions
	AutoCreateTopics bool  // auto.create.topics.enable
	LogSegmentBytes  int64 // log.segment.bytes
	FetchMaxBytes    int64 // fetch.max.bytes

	// Broker has the explicitly set keys that the broker core defines. DescribeConfigs reports them too.
	Broker metadata.BrokerConfig
	// HTTPServer is the pawl.http settings besides the address.
	HTTPServer httpconfig.Config
	// HTTPFallback moves the HTTP server to a free port if the default one is taken. Kafka configurations
	// that run several nodes on one machine have no pawl.http.listen, so their ports would collide.
	HTTPFallback bool
	// Warnings are lines for the operator.
	Warnings []string
}

// Controller is a node that votes on the metadata log.
type Controller struct {
	ID   metadata.NodeID
	Host string // host of its peer listener
	Port int32
}

// Flags are the flags of pawl serve.
type Flags struct {
	// MemoryLimitBytes is the memory available to the process, or 0 if unlimited.
	// Load lowers the default request memory budget to fit it.
	MemoryLimitBytes int64

	flags  *pflag.FlagSet
	values map[string]*string // by flag
	file   string             // --config
	set    []string           // --set, as key=value
}

// flagKeys says which key each flag sets. prefix is put before a value that does not name a listener.
var flagKeys = []struct{ flag, key, prefix, usage string }{
	{"data-dir", "log.dirs", "", "the data directory, or several separated by commas"},
	{"listen", "listeners", "PLAINTEXT://", "client listener, host:port"},
	{"advertise", "advertised.listeners", "PLAINTEXT://", "address published to clients, host:port (default the address that the client connected to)"},
	{"node-id", "node.id", "", "node id, unique in the cluster"},
	{"rack", "broker.rack", "", "rack of the node, for replica placement"},
	{"controllers", "controller.quorum.voters", "", "voters of the metadata quorum, id@host:port,..., the same on every node (default a single-node cluster)"},
	{"peer-listen", "pawl.peer.listen", "", "listener for other nodes, host:port (default this node's entry in --controllers)"},
	{"peer-advertise", "pawl.peer.advertise", "", "address published to other nodes, host:port (default this node's entry in --controllers, else --peer-listen)"},
	{"cluster-id", "cluster.id", "", "cluster id (default the id in the data directory, else derived from --controllers)"},
	{"record", "pawl.record.dir", "", "directory for the flight recorder, for pawlsim replay (default no recording)"},
	{"http", "pawl.http.listen", "", "HTTP listener for the console, metrics and health checks, host:port; empty disables it"},
}

// Register adds the flags to a set.
func (f *Flags) Register(flags *pflag.FlagSet) {
	f.flags = flags
	f.values = map[string]*string{}
	for _, k := range flagKeys {
		def, _ := lookupKey(k.key)
		f.values[k.flag] = flags.String(k.flag, strings.TrimPrefix(def.Default, k.prefix), k.usage)
	}
	flags.StringVar(&f.file, "config", "", "a server.properties file")
	flags.StringArrayVar(&f.set, "set", nil, "set a server.properties key, key=value; may be repeated")
}

// Load reads and validates the configuration from all sources. environ has the format of os.Environ.
func (f *Flags) Load(environ []string) (Serve, error) {
	variables := parseEnvironment(environ)
	l := &loader{values: map[string]setting{}, imageClusterID: variables["CLUSTER_ID"]}
	// The sources are read in ascending order of precedence.
	if f.file != "" {
		if err := l.applyFile("--config", f.file); err != nil {
			return Serve{}, err
		}
	}
	imageDefault := l.values["log.dirs"]
	if variables[imageVariable] != "" {
		mountinfo, _ := os.ReadFile("/proc/self/mountinfo") // without it, the node uses log.dirs as it is
		l.mounts = parseMounts(string(mountinfo))
	}
	// PAWL_CONFIG_DIR may name a directory with a further server.properties, such as one mounted into a container.
	if err := l.applyMountedFile(variables[configDirVariable]); err != nil {
		return Serve{}, err
	}
	if err := l.applyEnvironment(variables); err != nil {
		return Serve{}, err
	}
	for _, pair := range f.set {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return Serve{}, fmt.Errorf("%w: --set %s: want key=value", ErrValue, pair)
		}
		if err := l.apply([]setting{{key, value, "--set"}}); err != nil {
			return Serve{}, err
		}
	}
	for _, k := range flagKeys {
		if f.flags.Changed(k.flag) {
			value := *f.values[k.flag]
			if value != "" && !strings.Contains(value, "://") {
				value = k.prefix + value
			}
			if err := l.apply([]setting{{k.key, value, "--" + k.flag}}); err != nil {
				return Serve{}, err
			}
		}
	}
	if err := l.resolveReferences(environ); err != nil {
		return Serve{}, err
	}
	for _, s := range l.unknownVariables {
		if err := l.ignoreVariable(s); err != nil {
			return Serve{}, err
		}
	}
	// Derive defaults last, since they depend on which keys are set.
	l.chooseVolume(imageDefault)
	if err := l.deriveBitnamiSecurity(); err != nil {
		return Serve{}, err
	}
	l.fitMemoryDefaults(f.MemoryLimitBytes)
	return l.build(f.MemoryLimitBytes)
}

// loader collects settings from all sources. A later setting of a key replaces an earlier one. Its apply
// methods read a source, and its read methods fill in a Serve from the result.
type loader struct {
	values      map[string]setting // by key; a key that is left at its default is absent
	ignoredKeys []string           // keys of Kafka that have no meaning in pawl
	warnings    []string
	// unsafeSettings describes settings that pawl cannot honor. They stop a new node, and are warnings on a
	// node that has data.
	unsafeSettings []string
	// securityRequests lists the ignored variables that ask for TLS or SASL. They are checked once the
	// listeners are known.
	securityRequests []securityRequest
	// unknownVariables are the KAFKA_ variables that are no settings, and that no config provider has read.
	unknownVariables []setting

	// listenerSettings is every value given for listeners and advertised.listeners,
	// including overridden ones.
	listenerSettings []setting
	imageClusterID   string      // the variable CLUSTER_ID of Apache Kafka's container image
	bitnami          *bitnamiEnv // nil unless the environment is for Bitnami's image
	mounts           mountTable  // empty outside pawl's container images
	forbidsPlaintext bool        // the variable ALLOW_PLAINTEXT_LISTENER is no
}

// applyFile reads a properties file that a flag or a variable names.
func (l *loader) applyFile(namedBy, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("%s: %w: want a readable server.properties file", namedBy, err)
	}
	defer file.Close()
	settings, err := parseProperties(file, path)
	if err != nil {
		return err
	}
	return l.apply(settings)
}

// apply validates settings and stores them, replacing earlier values of their keys.
func (l *loader) apply(settings []setting) error {
	for _, s := range settings {
		if s.key == "broker.id" {
			s.key = "node.id"
		}
		if s.key == "node.id" && s.value == "-1" { // Kafka's value for an id that is not set
			continue
		}
		// def is nil for a key that is known only to package security or by its prefix. An Inert key is
		// accepted but has no effect.
		def, known := lookupKey(s.key)
		switch {
		case !known:
			return fmt.Errorf("%s: %w %q: %s", s.source, ErrUnknown, s.key, cmp.Or(didYouMean(s.key), "see docs/reference/configuration.md"))
		case security.Owns(s.key): // not ignored: readSecurity validates and applies it
		case providerKey.MatchString(s.key): // not ignored: resolveReferences reads it
		case def == nil && isMisspelled(s.key) && dataKey.MatchString(suggestKey(s.key)):
			l.unsafeSettings = append(l.unsafeSettings, fmt.Sprintf("%s: %s has no effect; %s", s.source, s.key, didYouMean(s.key)))
		case def == nil && isMisspelled(s.key):
			l.warnings = append(l.warnings, fmt.Sprintf("ignoring %s: %s", s.key, didYouMean(s.key)))
		case def == nil || def.Inert:
			l.ignoredKeys = append(l.ignoredKeys, s.key)
		}
		if reference.MatchString(s.value) {
			l.set(s) // resolveReferences validates it
		} else if err := l.store(s); err != nil {
			return err
		}
	}
	return nil
}

// store expands the units of a value, validates it and sets it.
func (l *loader) store(s setting) error {
	if def, _ := lookupKey(s.key); def != nil {
		// Unlike the commands, a node accepts 64M for 64MiB, as its releases have.
		if acceptsSizeUnit(def) {
			s.value = expandSizeUnit(s.value)
		}
		if def.Validate(s.value) != nil {
			var err error
			if s.value, err = units.Expand(s.key, s.value); err != nil {
				return fmt.Errorf("%s: %w: %w", s.source, metadata.ErrInvalidConfig, err)
			}
		}
		// An empty value stands for the missing default. An empty authorizer also declines ACLs, but replaces no other.
		declinesACLs := s.key == metadata.AuthorizerConfig && l.value(s.key) == ""
		if s.value == "" && def.Default == "" && !declinesACLs {
			return nil
		}
		if err := def.Validate(s.value); err != nil {
			return fmt.Errorf("%s: %w", s.source, err)
		}
	}
	l.set(s)
	return nil
}

func (l *loader) set(s setting) {
	l.values[s.key] = s
	if s.key == "listeners" || s.key == "advertised.listeners" {
		l.listenerSettings = append(l.listenerSettings, s)
	}
}

// value returns a key's value, or its default.
func (l *loader) value(key string) string {
	if s, ok := l.values[key]; ok {
		return strings.TrimSpace(s.value)
	}
	if def, _ := lookupKey(key); def != nil {
		return def.Default
	}
	return "" // a key of package security
}

func (l *loader) intValue(key string) int64 {
	n, _ := strconv.ParseInt(l.value(key), 10, 64) // apply has validated it
	return n
}

// build builds the final configuration from the collected settings, and checks it as a whole.
func (l *loader) build(memoryLimitBytes int64) (s Serve, err error) {
	if err := l.readDataDirs(&s); err != nil {
		return Serve{}, err
	}
	l.resolveCordon()
	l.deferAuthorizer()
	// The broker core gets the keys that it defines, except for passwords, private keys and certificates.
	var brokerKeys []metadata.Config
	for _, key := range slices.Sorted(maps.Keys(l.values)) {
		if def, _ := lookupKey(key); def != nil && !isHostKey(key) && !isSecret(def) {
			brokerKeys = append(brokerKeys, metadata.Config{Name: key, Value: l.values[key].value})
		}
	}
	if s.Broker, err = metadata.NewBrokerConfig(brokerKeys); err != nil {
		return Serve{}, err
	}
	if err := l.readListeners(&s); err != nil {
		return Serve{}, err
	}

	s.Controllers, _ = parseControllers(l.value("controller.quorum.voters")) // apply has validated the list
	s.NodeID = metadata.NodeID(l.intValue("node.id"))
	s.Rack = l.value("broker.rack")
	s.ClusterID = l.value("cluster.id")
	s.PeerListen = l.value("pawl.peer.listen")
	s.PeerAdvertise = l.value("pawl.peer.advertise")
	s.HTTP = l.value("pawl.http.listen")
	s.Registry = l.value("pawl.registry.listen")
	s.Proxy = l.value("pawl.proxy.listen")
	s.HTTPServer = l.httpServer()
	_, explicitHTTP := l.values["pawl.http.listen"]
	// process.roles being set is the sign of a configuration that was written for Kafka.
	s.HTTPFallback = !explicitHTTP && l.value(metadata.RoleConfig) != ""
	l.readImageClusterID(&s)
	l.checkReplication()

	// All of these run, in order, and the first error is returned. rejectUnsafeSettings must follow each step that
	// adds to l.unsafeSettings.
	if err := cmp.Or(l.checkSecurity(), l.checkIgnoredSecurity(&s), l.readQuorum(&s), l.rejectUnsafeSettings(&s)); err != nil {
		return Serve{}, err
	}
	if err := cmp.Or(l.readSecurity(&s), l.checkHTTPServices(&s), l.checkPorts(&s), l.rejectUnsafeSettings(&s)); err != nil {
		return Serve{}, err
	}

	l.readScalars(&s, memoryLimitBytes)
	if s.MemoryMax/2 < int64(s.SocketRequestMaxBytes) {
		return Serve{}, fmt.Errorf("%w: pawl.memory.max is %d, but must be at least twice socket.request.max.bytes (%d)",
			ErrValue, s.MemoryMax, s.SocketRequestMaxBytes)
	}
	s.Warnings = append(l.warnings, s.sanityWarnings()...)
	if ignored := slices.Compact(slices.Sorted(slices.Values(l.ignoredKeys))); len(ignored) > 0 {
		s.Warnings = append(s.Warnings, "ignoring Kafka settings that have no effect in pawl: "+strings.Join(ignored, ", "))
	}
	return s, nil
}

// readScalars reads the limits, topic defaults and recorder settings.
func (l *loader) readScalars(s *Serve, memoryLimitBytes int64) {
	s.MemoryMax = l.intValue("pawl.memory.max")
	s.CheckpointBytes = l.intValue("pawl.checkpoint.bytes")
	s.RecordDir = l.value("pawl.record.dir")
	s.RecordMaxBytes = l.intValue("pawl.record.max.bytes")
	s.MaxConnections = int(l.intValue("max.connections"))
	s.ConnectionsMaxIdle = l.durationValue("connections.max.idle.ms")
	s.SocketRequestMaxBytes = int(l.intValue(requestMaxKey))
	s.MaxDecompressedBytes = l.maxDecompressedBytes(memoryLimitBytes)
	s.MessageMaxBytes = int32(l.intValue("message.max.bytes"))
	s.NumPartitions = s.Broker.NumPartitions()
	s.AutoCreateTopics = s.Broker.AutoCreateTopics()
	s.LogSegmentBytes = l.intValue("log.segment.bytes")
	s.FetchMaxBytes = l.intValue("fetch.max.bytes")
}

// durationValue returns the value of a key in milliseconds as a duration. A negative value, which means never, and
// one that would overflow yield the longest duration.
func (l *loader) durationValue(key string) time.Duration {
	if n := l.intValue(key); n >= 0 && n <= math.MaxInt64/int64(time.Millisecond) {
		return time.Duration(n) * time.Millisecond
	}
	return math.MaxInt64
}
