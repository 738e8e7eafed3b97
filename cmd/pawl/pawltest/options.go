package pawltest

import (
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// Option configures Start.
type Option func(*options)

// Nodes sets the number of nodes, 1 to 9. Three tolerate one fault at a time.
func Nodes(n int) Option { return func(o *options) { o.Nodes = n } }

// Set sets a server.properties key on every node. The cluster chooses its own ids, directories and PLAINTEXT
// listeners, so Start rejects these keys:
//   - node.id, broker.id, log.dir, log.dirs, process.roles, listeners, advertised.listeners and
//     controller.quorum.voters;
//   - those with the prefix listener., controller.listener., inter.broker.listener., controller.quorum.bootstrap.,
//     pawl.peer., pawl.http., pawl.proxy., pawl.registry.listen, security., ssl., sasl. or authorizer.
//
// The keys super.users and allow.everyone.if.no.acl.found are accepted, but have no effect without an authorizer.
func Set(key, value string) Option {
	return func(o *options) { o.Settings = append(o.Settings, key+"="+value) }
}

// InMemory runs the cluster without sockets or files, on simulated disks. Clients reach it only through a
// Dialer. It works in real time and inside a testing/synctest bubble; see Simulate.
func InMemory() Option { return func(o *options) { o.inMemory = true } }

// Seed sets the seed of the faults of a cluster in memory. The default is random. The environment variable
// PAWLTEST_SEED overrides both.
func Seed(seed uint64) Option { return func(o *options) { o.seed = &seed } }

// Outage sets the length of the fault "outage". The default is 45 s, or the duration of a shorter InjectFaults.
func Outage(length time.Duration) Option { return func(o *options) { o.outage = max(length, 0) } }

type options struct {
	outage   time.Duration
	inMemory bool
	seed     *uint64 // or nil
	localcluster.Config
}
