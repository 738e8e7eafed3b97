package layers

// anyImport marks a package that may import every package of ours.
const anyImport = "*"

// importTable lists the packages of this module that each package may import, by their paths
// below the module. See allowedImports for internal packages without an entry.
var importTable = map[string]string{
	// Storage, which does blocking I/O and knows nothing of brokers, topics or clients.
	"storage/assert":     "",
	"storage/record":     "storage/assert",
	"storage/codec":      "storage/assert storage/record",
	"storage/vfs":        "storage/assert",
	"storage/journal":    "storage/assert storage/vfs",
	"storage/checkpoint": "storage/assert storage/vfs",
	"storage":            "storage/assert storage/checkpoint storage/codec storage/journal storage/record storage/vfs",
	"storage/job":        "storage storage/assert storage/codec storage/record storage/vfs internal/jobfield",
	"internal/jobfield":  "",

	// Object stores, for the broker, the simulator and the commands.
	"internal/storeclaim":        "broker/metadata internal/objstore internal/remotelog storage/record",
	"internal/remotetopic":       "broker/metadata broker/wire internal/objstore internal/remotelog internal/storeclaim storage/record",
	"internal/remotelog":         "storage/record internal/objstore",
	"internal/objstore":          "",
	"internal/objstore/backend":  "internal/objstore",
	"internal/objstore/simstore": "internal/objstore",

	// The effects of a change, for the core and the commands.
	"internal/impact":     "broker/metadata broker/wire internal/authorizer",
	"internal/authorizer": "broker/metadata broker/wire",

	// Loopback ports, for local clusters and tests.
	"internal/ports": "",

	// Child processes, for benchmarks and tests.
	"internal/process":  "",
	"internal/procstat": "",

	// The limit on open files.
	"internal/descriptors": "",

	// Comparison of file paths, for commands.
	"internal/samefile": "",

	// The settings of the HTTP servers.
	"internal/httpconfig": "",

	// Misbehaving HTTP clients, for tests.
	"internal/rudehttp": "",

	// State machines, which take the time as an argument.
	"broker/health":         "",
	"broker/clock":          "storage/assert",
	"broker/metadata":       "storage/assert storage/record broker/health broker/internal/access/secret broker/internal/isoduration internal/objstore internal/remotelog",
	"broker/replica":        "storage storage/assert storage/record broker/clock broker/metadata",
	"broker/producer":       "storage storage/assert storage/record broker/clock",
	"broker/wire":           "storage storage/assert storage/codec storage/record broker/metadata broker/producer broker/replica broker/health broker/internal/protocol/api internal/objstore internal/backup/backupwire internal/link/linkwire",
	"broker/session":        "storage/assert storage/record broker/clock broker/metadata broker/wire broker/internal/list",
	"broker/fetcher":        "storage storage/assert storage/record broker/clock broker/metadata broker/wire broker/internal/component broker/internal/list",
	"broker/partition":      "broker/internal/control/epochgap storage storage/assert storage/codec storage/job storage/record broker/clock broker/metadata broker/producer broker/replica broker/session broker/wire broker/telemetry broker/internal/access/quota broker/internal/component broker/internal/control/candidate broker/internal/control/trash broker/internal/disk/cleanup broker/internal/disk/diskspace broker/internal/protocol/api broker/internal/protocol/listeners broker/internal/disk/logdir broker/internal/tier internal/backup/backupwire broker/internal/registry/schemacheck internal/remotelog internal/link/linkwire",
	"broker/controller":     "broker/internal/control/epochgap internal/impact storage/assert storage/record broker/clock broker/metadata broker/wire internal/authorizer broker/internal/access/quota broker/internal/access/scram broker/internal/coordinators/sharestate broker/internal/control/accrual broker/internal/control/balance broker/internal/control/candidate broker/internal/protocol/api broker/internal/protocol/listeners broker/internal/control/dirreport internal/backup/backupwire internal/storeclaim internal/objstore internal/registry/registrywire internal/link/linkwire",
	"broker/quorum":         "storage/assert broker/clock broker/internal/access/secret",
	"broker/metalog":        "storage/assert broker/clock broker/metadata broker/quorum",
	"broker/membership":     "storage/assert storage/record broker/clock broker/metadata broker/wire broker/internal/component broker/internal/control/candidate broker/internal/protocol/listeners broker/internal/control/dirreport",
	"broker/office":         "storage/assert storage/record broker/clock broker/controller broker/metadata broker/metalog broker/quorum broker/wire broker/internal/component broker/internal/control/balance broker/internal/control/candidate broker/internal/control/demotion broker/internal/control/trash broker/internal/protocol/api",
	"broker/group/assignor": "storage/assert broker/metadata",
	"broker/group":          "storage/assert storage/record broker/clock broker/group/assignor broker/metadata broker/wire broker/telemetry broker/internal/component broker/internal/coordinators/sharestate broker/internal/coordinators/coordination broker/internal/protocol/api internal/backup/backupwire internal/link/linkwire",
	"broker/coordinator":    "storage storage/assert storage/codec storage/job storage/record broker/clock broker/group broker/metadata broker/wire broker/internal/coordinators/coordination broker/internal/protocol/api",
	"broker/forward":        "storage/assert broker/clock broker/metadata broker/wire",

	// Shared by the broker, the simulator and the commands.
	"broker/telemetry": "broker/clock broker/health broker/metadata broker/wire",
	"broker/predict":   "broker/metadata broker/telemetry",

	// The admission rules of every port, for the real host and the simulator.
	"broker/gate": "",

	// Offline tools that the simulator runs too.
	"broker/survivor": "broker/internal/control/epochgap storage storage/record storage/vfs broker/controller broker/metadata broker/quorum internal/storeclaim",

	// The dispatcher and the production host.
	"broker":            "broker/clock broker/controller broker/coordinator broker/fetcher broker/forward broker/health broker/internal/access/admission broker/internal/access/secret broker/internal/coordinators/groupnode broker/internal/coordinators/hosting broker/internal/coordinators/sharestate broker/internal/coordinators/transaction broker/internal/coordinators/transaction/txnnode broker/internal/disk/logdir broker/internal/monitoring/meter broker/internal/monitoring/monitor broker/internal/protocol/api broker/internal/registry/schemanode broker/internal/share broker/internal/share/sharenode broker/internal/tier/tiernode broker/internal/wiring broker/membership broker/metadata broker/office broker/partition broker/predict broker/quorum broker/telemetry broker/wire internal/objstore storage storage/assert storage/job storage/record internal/link/linkwire",
	"broker/recording":  "broker broker/clock broker/metadata broker/wire storage storage/assert storage/codec storage/job storage/record broker/internal/access/secret internal/jobfield internal/objstore internal/backup/backupwire internal/link/linkwire",
	"broker/host":       "broker broker/clock broker/metadata broker/recording broker/wire storage storage/assert storage/checkpoint storage/job storage/record storage/vfs broker/textfile internal/objstore",
	"broker/transport":  "broker broker/clock broker/metadata broker/wire storage storage/assert storage/vfs broker/gate broker/internal/protocol/api",
	"broker/tcp":        "broker broker/clock broker/metadata broker/transport broker/wire storage storage/assert storage/record storage/vfs broker/telemetry broker/security broker/internal/access/audit",
	"broker/peer":       "broker broker/clock broker/metadata broker/transport broker/wire storage/assert broker/security",
	"broker/standalone": "internal/impact internal/descriptors broker broker/host broker/metadata broker/partition broker/peer broker/recording broker/tcp broker/wire storage storage/job storage/vfs broker/telemetry broker/health broker/predict broker/transport broker/security broker/internal/monitoring/history broker/internal/access/audit broker/internal/access/scram broker/internal/protocol/listeners internal/objstore internal/objstore/backend internal/kclient internal/kclient/franz internal/link internal/link/linkwire",
	"broker/admin":      "internal/impact broker/gate broker/health internal/authorizer broker/internal/control/balance broker/internal/httpproxy broker/internal/monitoring/history broker/internal/protocol/api broker/internal/registry/registryhttp broker/internal/registry/schemas internal/kclient/aborted broker/internal/web/access broker/internal/web/buffers broker/internal/web/routing broker/metadata broker/predict broker/security broker/standalone broker/tcp broker/telemetry broker/wire internal/descriptors internal/httpconfig internal/kclient internal/kclient/franz internal/memory internal/registry internal/registry/registrywire internal/registry/schema internal/registry/schema/jsontext internal/registry/schema/serde storage/codec storage/record internal/link",

	// The internal packages of the core, by subject.
	"broker/internal/access/apiauth":                "internal/authorizer broker/internal/protocol/api broker/metadata broker/wire internal/backup/backupwire internal/registry/registrywire internal/link/linkwire",
	"broker/internal/access/audit":                  "broker/clock broker/internal/protocol/api broker/metadata broker/wire internal/backup/backupwire internal/link/linkwire",
	"broker/internal/access/quota":                  "broker/clock broker/metadata",
	"broker/internal/access/scram":                  "broker/internal/access/secret broker/metadata broker/wire",
	"broker/internal/access/secret":                 "storage/assert",
	"broker/internal/component":                     "broker/clock broker/metadata storage/record",
	"broker/internal/control/accrual":               "",
	"broker/internal/control/balance":               "broker/metadata",
	"broker/internal/control/trash":                 "broker/clock broker/metadata broker/internal/component broker/internal/disk/diskspace internal/impact storage/record",
	"broker/internal/control/candidate":             "broker/metadata broker/wire storage storage/record",
	"broker/internal/control/demotion":              "broker/metadata storage/assert",
	"broker/internal/control/epochgap":              "storage/record",
	"broker/internal/control/dirreport":             "broker/metadata broker/wire storage/record",
	"broker/internal/coordinators/coordination":     "broker/clock broker/internal/component broker/metadata broker/replica broker/wire storage storage/assert storage/job storage/record",
	"broker/internal/coordinators/coordinationtest": "broker/clock broker/internal/coordinators/coordination broker/metadata broker/wire storage storage/assert storage/codec storage/job storage/record",
	"broker/internal/coordinators/sharestate":       "broker/clock broker/internal/coordinators/coordination broker/internal/protocol/api broker/metadata broker/wire storage/assert storage/record",
	"broker/internal/coordinators/transaction":      "broker/clock broker/internal/control/epochgap broker/internal/coordinators/coordination broker/internal/protocol/api broker/metadata broker/producer broker/replica broker/wire storage/assert storage/record internal/backup/backupwire",
	"broker/internal/disk/cleanup":                  "broker/metadata storage storage/record",
	"broker/internal/disk/diskspace":                "broker/clock",
	"broker/internal/disk/logdir":                   "broker/internal/control/epochgap broker/clock broker/internal/component broker/internal/control/accrual broker/internal/disk/diskspace broker/metadata storage storage/assert storage/job broker/internal/control/dirreport storage/record",
	"broker/internal/isoduration":                   "",
	"broker/internal/list":                          "",
	"broker/internal/monitoring/alert":              "broker/health",
	"broker/internal/monitoring/history":            "broker/health storage/vfs",
	"broker/internal/monitoring/meter":              "broker/clock broker/metadata broker/quorum broker/telemetry broker/wire storage storage/job",
	"broker/internal/monitoring/monitor":            "broker/clock broker/health broker/internal/monitoring/alert broker/metadata broker/predict broker/quorum broker/telemetry broker/wire",
	"broker/internal/tier/objectqueue":              "broker/clock broker/internal/component internal/objstore storage/assert",
	"broker/internal/protocol/api":                  "broker/metadata storage/assert internal/registry/registrywire",
	"broker/internal/protocol/listeners":            "broker/metadata broker/wire",
	"broker/internal/scripttest":                    "",
	"broker/internal/share":                         "broker/clock broker/internal/component broker/internal/coordinators/sharestate broker/internal/isoduration broker/internal/list broker/internal/protocol/listeners broker/metadata broker/partition broker/replica broker/wire storage storage/assert storage/job storage/record broker/internal/tier broker/health",
	"broker/internal/tier":                          "broker/clock broker/internal/component broker/internal/disk/cleanup broker/internal/list broker/metadata broker/producer broker/wire internal/objstore internal/remotelog storage storage/assert storage/record internal/storeclaim",

	// The components that connect features to a node.
	"broker/internal/wiring":                           "broker/clock broker/internal/protocol/api broker/metadata broker/partition broker/telemetry broker/wire storage/job",
	"broker/internal/access/admission":                 "broker/internal/access/apiauth broker/internal/access/audit internal/authorizer broker/internal/access/quota broker/internal/protocol/api broker/internal/wiring broker/metadata broker/telemetry broker/wire internal/link/linkwire",
	"broker/internal/coordinators/groupnode":           "broker/coordinator broker/group broker/internal/access/admission broker/internal/coordinators/hosting broker/internal/protocol/api broker/internal/wiring broker/telemetry broker/wire",
	"broker/internal/coordinators/hosting":             "broker/clock broker/internal/coordinators/coordination broker/internal/protocol/api broker/internal/wiring broker/metadata broker/partition broker/wire storage storage/job storage/record",
	"broker/internal/coordinators/transaction/txnnode": "broker/clock broker/controller broker/internal/coordinators/hosting broker/internal/coordinators/transaction broker/internal/protocol/api broker/internal/wiring broker/metadata broker/producer broker/telemetry broker/wire storage/assert storage/record",
	"broker/internal/registry/schemanode":              "broker/controller broker/internal/access/admission broker/internal/access/audit broker/internal/coordinators/hosting broker/internal/protocol/api broker/internal/registry/schemastore broker/internal/wiring broker/metadata broker/telemetry broker/wire internal/registry/registrywire",
	"broker/internal/share/sharenode":                  "broker/internal/access/admission broker/internal/access/apiauth internal/authorizer broker/internal/coordinators/hosting broker/internal/coordinators/sharestate broker/internal/protocol/api broker/internal/share broker/internal/wiring broker/metadata broker/telemetry broker/wire storage storage/record",
	"broker/internal/tier/tiernode":                    "broker/clock broker/internal/tier broker/internal/tier/objectqueue broker/internal/wiring broker/metadata broker/telemetry broker/wire internal/objstore storage/assert",

	// The broker's side of the schema registry.
	"broker/internal/registry/registryhttp": "broker/internal/registry/schemas broker/internal/web/access broker/internal/web/buffers internal/registry internal/registry/registrywire internal/registry/schema",
	"broker/internal/registry/schemacheck":  "broker/clock internal/registry/registrywire internal/registry/schema internal/registry/schema/formats internal/registry/schema/serde storage/job storage/record",
	"broker/internal/registry/schemas":      "broker/internal/web/access broker/metadata broker/standalone internal/registry internal/registry/registrywire internal/registry/schema internal/registry/schema/formats internal/registry/schema/serde",
	"broker/internal/registry/schemastore":  "broker/clock broker/health broker/internal/coordinators/coordination broker/metadata broker/wire internal/registry/registrywire internal/registry/schema storage/record",

	// The HTTP proxy, and what all HTTP servers share.
	"broker/internal/httpproxy":   "broker/health broker/internal/registry/schemas internal/kclient/aborted broker/internal/web/access broker/internal/web/buffers broker/internal/web/routing broker/metadata broker/standalone broker/transport internal/kclient internal/kclient/franz internal/memory internal/registry internal/registry/registrywire internal/registry/schema internal/registry/schema/jsontext internal/registry/schema/serde storage/codec storage/record",
	"broker/internal/web/access":  "broker/clock broker/gate broker/health broker/internal/access/audit broker/internal/access/quota broker/metadata broker/textfile broker/wire",
	"broker/internal/web/buffers": "broker/internal/web/access internal/registry/schema/jsontext storage/codec storage/record",
	"broker/internal/web/routing": "broker/metadata internal/kclient",

	// Checkers and workloads, which do not import the broker.
	"linearizability/history":   "",
	"linearizability/anomaly":   "linearizability/history",
	"linearizability/model":     "linearizability/history",
	"linearizability":           "linearizability/anomaly linearizability/history linearizability/model",
	"workloads":                 "internal/ports internal/process internal/procstat linearizability/history",
	"workloads/admin":           "linearizability/history workloads",
	"workloads/appendlog":       "linearizability/history workloads",
	"workloads/offsets":         "linearizability/history workloads",
	"workloads/transactions":    "linearizability/history workloads",
	"workloads/interop":         "",
	"workloads/kafkaclient":     "internal/kclient/franz linearizability/history workloads",
	"workloads/load":            "",
	"workloads/load/contest":    "internal/ports internal/process internal/procstat workloads/load",
	"workloads/load/nullbroker": "",
	"workloads/internal/bench":  "internal/ports internal/process internal/procstat workloads/load",

	"workloads/internal/systemtest/testcluster":        "internal/kclient internal/kclient/franz internal/ports internal/process",
	"workloads/internal/systemtest/traffic":            "workloads/internal/systemtest/testcluster",
	"workloads/internal/systemtest/conformance/suites": "storage/codec storage/record",

	// The simulator: a host without real time, sockets or files.
	"sim/digest":    "",
	"sim/kernel":    "broker/clock sim/digest",
	"sim/swarm":     "sim/kernel",
	"sim/plan":      "sim/swarm sim/internal/checks internal/scenariofile",
	"sim/simdisk":   "sim/digest storage/vfs",
	"sim/simnet":    "broker/clock sim/kernel",
	"sim/film":      "broker broker/clock broker/metadata broker/partition broker/quorum broker/wire linearizability linearizability/anomaly linearizability/history sim/kernel sim/simnet storage storage/job storage/record workloads",
	"sim/report":    "broker/clock sim/film",
	"sim/client":    "broker/clock broker/metadata linearizability/history sim/kernel sim/plan sim/simnet sim/internal/checker/ownership storage/assert storage/codec storage/record workloads",
	"sim":           "broker broker/clock broker/coordinator broker/metadata broker/partition broker/quorum broker/survivor broker/transport broker/wire linearizability linearizability/anomaly linearizability/history sim/internal/checker/replication sim/client sim/digest sim/film sim/kernel sim/internal/checker/liveness sim/plan sim/simdisk sim/simnet sim/swarm sim/internal/checker/ownership storage storage/assert storage/codec storage/job storage/record storage/vfs workloads workloads/admin workloads/appendlog workloads/offsets broker/telemetry broker/health broker/predict broker/gate internal/objstore internal/objstore/simstore internal/remotelog internal/remotetopic internal/backup internal/registry internal/registry/registrywire internal/registry/schema internal/registry/schema/avro internal/storeclaim internal/kclient internal/scenariofile internal/link internal/link/linkwire",
	"sim/extension": "broker/metadata internal/kclient linearizability/history sim/kernel sim/swarm",
	"sim/lab":       "",
	"sim/zoo":       "broker/textfile",
	"sim/shrink":    "sim/plan sim/swarm",
	"sim/mutate":    "sim/mutate/lever",
	"sim/cli":       "sim/internal/explore storage/assert internal/samefile broker/clock broker/recording sim sim/film sim/kernel sim/mutate sim/mutate/lever sim/plan sim/report sim/shrink sim/swarm sim/zoo broker/predict broker/textfile internal/scenariofile",

	"sim/mutate/lever": "",

	// Checkers that may import less than the rest of the simulator, and their deprecated aliases.
	"sim/internal/checker/replication": "broker broker/coordinator broker/group broker/metadata broker/partition broker/quorum internal/remotelog linearizability/history sim/digest storage storage/assert storage/codec storage/job storage/record",
	"sim/internal/checker/liveness":    "broker/metadata linearizability/history sim/client sim/kernel storage/record",
	"sim/internal/explore":             "broker/clock broker/controller broker/membership broker/metadata broker/replica broker/wire storage storage/assert storage/record",
	"sim/internal/checker/ownership":   "broker/clock",
	"sim/check":                        "sim/internal/checker/replication",
	"sim/owed":                         "sim/internal/checker/liveness",
	"sim/tenure":                       "sim/internal/checker/ownership",

	// The simulator in a browser.
	"sim/playground": "broker/clock sim sim/film sim/plan sim/report sim/swarm",

	// Maelstrom's host, and the harness that knows only its protocol.
	"maelstrom/protocol": "",
	"maelstrom/checker":  "linearizability/anomaly linearizability/history",
	"maelstrom/harness":  "maelstrom/checker maelstrom/protocol",
	"maelstrom/mesh":     "",
	"maelstrom":          "broker broker/clock broker/host broker/metadata broker/transport broker/wire maelstrom/mesh maelstrom/protocol storage storage/job storage/record storage/vfs",

	// TLS and SASL, outside the deterministic core.
	"broker/security":              "broker/textfile broker/gate",
	"broker/security/securitytest": "",

	// The request-level Kafka client, and its transport for real clusters.
	"internal/kclient":         "broker/clock storage/record",
	"internal/kclient/aborted": "storage/record",
	"internal/kclient/franz":   "broker/clock internal/kclient storage/record",

	// Backup and restore, which the commands and the simulator run.
	"internal/backup":            "internal/impact broker/clock broker/metadata internal/backup/backupwire internal/objstore storage storage/assert storage/codec storage/record internal/registry internal/registry/registrywire internal/registry/schema internal/kclient internal/logcopy internal/clustermeta",
	"internal/backup/backupwire": "",
	"internal/clustermeta":       "broker/health broker/metadata internal/backup/backupwire internal/kclient internal/registry",
	"internal/logcopy":           "broker/clock internal/backup/backupwire internal/kclient storage storage/record",

	"internal/link":          "internal/authorizer internal/impact internal/registry/schema broker/clock broker/metadata internal/backup/backupwire internal/kclient internal/kclient/aborted internal/link/linkwire internal/logcopy storage storage/assert storage/codec storage/record broker/wire internal/clustermeta internal/registry internal/registry/registrywire",
	"internal/link/linkwire": "broker/metadata storage/record",

	// Schema formats and the schema registry, which the broker, the commands and the simulator share.
	"internal/memory":                     "",
	"internal/registry":                   "internal/registry/registrywire internal/registry/schema",
	"internal/registry/registrywire":      "internal/registry/schema",
	"internal/registry/schema":            "internal/memory",
	"internal/registry/schema/avro":       "internal/memory internal/registry/schema internal/registry/schema/jsontext",
	"internal/registry/schema/formats":    "internal/memory internal/registry/schema internal/registry/schema/avro internal/registry/schema/jsonschema internal/registry/schema/protobuf",
	"internal/registry/schema/jsonschema": "internal/memory internal/registry/schema internal/registry/schema/jsontext",
	"internal/registry/schema/jsontext":   "internal/registry/schema",
	"internal/registry/schema/protobuf":   "internal/memory internal/registry/schema internal/registry/schema/jsontext",
	"internal/registry/schema/serde":      "internal/registry/schema internal/registry/schema/formats",

	// Decoding of the files that users write.
	"broker/textfile": "",

	// Scenarios, which pawl writes and pawlsim runs.
	"internal/scenariofile": "broker/metadata broker/textfile",

	// Programs.
	"cmd/pawl":                anyImport,
	"cmd/pawl/cli":            anyImport,
	"cmd/pawl/cluster":        "internal/impact broker/metadata broker/wire cmd/pawl/cli broker/health internal/kclient internal/kclient/franz internal/scenariofile",
	"cmd/pawl/config":         "internal/httpconfig broker/host broker/metadata broker/security broker/textfile",
	"cmd/pawl/dev":            "broker/security cmd/pawl/cli internal/ports broker/textfile",
	"cmd/pawl/offline":        anyImport,
	"cmd/pawl/pawltest":       "broker/standalone cmd/pawl/config internal/ports sim/simdisk storage/vfs",
	"cmd/pawl/serve":          anyImport,
	"cmd/pawlmaelstrom":       "maelstrom",
	"cmd/pawlsim":             "sim/cli",
	"cmd/pawlvet":             "cmd/pawlvet/determinism cmd/pawlvet/layers cmd/pawlvet/size",
	"cmd/pawlvet/determinism": "",
	"cmd/pawlvet/layers":      "",
	"cmd/pawlvet/size":        "",
}

// rule forbids the packages under tree to import those under target, even if importTable allows it.
type rule struct {
	tree         string
	target       string
	includeTests bool // the rule applies to tests too
	reason       string
}

var forbiddenImports = []rule{
	{"storage", "broker", true, "storage is below the broker; pass it plain values"},
	{"storage", "linearizability", false, "storage must not depend on its checkers"},
	{"linearizability", "broker", true, "a checker must be independent of the system under test"},
	{"linearizability", "storage", true, "a checker must be independent of the system under test"},
	{"linearizability", "sim", true, "a checker must be independent of the system under test"},
	{"workloads", "broker", false, "a workload uses only its Client"},
	{"workloads", "sim", false, "a workload runs against real clusters too"},
	{"broker", "sim", false, "production code must not depend on the simulator"},
	{"storage", "sim", false, "production code must not depend on the simulator"},
	{"broker", "workloads", false, "a lower layer must not import a higher one"},
	{"broker", "cmd", true, "a lower layer must not import a higher one"},
	{"storage", "cmd", true, "a lower layer must not import a higher one"},
	{"sim", "broker/host", true, "the simulator is a host itself, and has no real time"},
	{"sim", "broker/tcp", true, "the simulator has its own network"},
	{"sim", "broker/peer", true, "the simulator has its own network"},
	{"sim", "broker/admin", true, "the simulator has no sockets"},
	{"sim", "cmd", true, "a lower layer must not import a higher one"},
	{"sim/internal/client", "sim/internal/cluster", false, "clients see the nodes only through the network"},
	{"sim/internal/fault", "sim/internal/workload", false, "faults are independent of the workloads"},
	{"sim/internal/checker", "sim/internal/workload", false, "checkers are independent of the workloads"},
	{"maelstrom", "sim", false, "Maelstrom's host runs in real time"},
	{"maelstrom/harness", "broker", true, "the harness knows Maelstrom's protocol only"},
	{"maelstrom/checker", "broker", true, "a checker must be independent of the system under test"},
}

// Packages under coreTrees may import only the standard library and coreDependencies from outside this
// module. The hosts, which do the real I/O, are exempt.
var (
	coreTrees    = []string{"storage", "broker"}
	hostPackages = []string{
		"broker/host", "broker/tcp", "broker/peer", "broker/standalone", "broker/admin", "broker/security",
		"broker/internal/httpproxy", "broker/internal/registry/registryhttp", "broker/internal/registry/schemas", "broker/internal/web",
	}

	coreDependencies = []string{
		"github.com/twmb/franz-go/pkg/kbin", // for the requests of pawl's own
		"github.com/twmb/franz-go/pkg/kerr",
		"github.com/twmb/franz-go/pkg/kmsg",
		"go.etcd.io/raft/v3",
		"google.golang.org/protobuf/proto",              // raft's messages
		"google.golang.org/protobuf/encoding/protowire", // fields that are added to them
		"github.com/google/btree",
		"github.com/klauspost/compress",
		"github.com/pierrec/lz4/v4",
		"golang.org/x/sys",
	}
)
