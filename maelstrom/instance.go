package maelstrom

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// maxOpenFiles is half of the common limit of 1024 descriptors.
const maxOpenFiles = 512

// instance is a broker that runs in this process, without sockets.
type instance struct {
	host      *host.Host // runs the broker's event loop and disk I/O
	dir       *host.Directory
	files     *vfs.Cache
	peers     *peerNetwork // nil for a single node
	requester requester    // sends Kafka requests to any node of the cluster, including this one
}

// startInstance starts a broker. It sends messages to other nodes with send, which must not block.
func startInstance(cfg Config, c cluster, send func(to string, m peerMessage), logger *slog.Logger) (*instance, error) {
	root, err := dataDir(cfg.Dir, c.self.name)
	if err != nil {
		return nil, err
	}
	// No cluster id is required. The directory keeps the one that it has, and a new one gets
	// c.id().
	dir, err := host.OpenDirectory(root, c.self.id, "", c.id())
	if err != nil {
		return nil, err
	}
	brokerConfig, err := c.brokerConfig(dir.ClusterID)
	if err != nil {
		dir.Close()
		return nil, err
	}
	cache := vfs.NewCache(dir.FS, maxOpenFiles)
	var files vfs.FS = cache
	if !cfg.Sync {
		files = noSyncFS{files}
	}
	// The broker does its disk I/O by submitting jobs, which the host passes to Run below. The holder
	// owns the log store on which they run.
	holder := job.NewHolder(files, storage.DefaultConfig())
	local := newLocalClient(c.self.name)
	inst := &instance{dir: dir, files: cache, requester: local}
	hostConfig := host.Config{
		Run:     func(jobs []job.Job) []job.Result { return job.Run(holder, jobs) },
		Readers: 2, Network: local, Logger: logger,
	}
	// In a cluster, the peer network carries all requests and responses, and passes those of this
	// node to local.
	if !c.singleNode() {
		inst.peers = newPeerNetwork(c, dir.ClusterID, local, send, logger)
		inst.requester = inst.peers
		hostConfig.Network = inst.peers
		hostConfig.Peers = inst.peers
	}
	inst.host = host.Start(hostConfig, func(env broker.Env) host.Node {
		node := broker.New(brokerConfig, env)
		if c.singleNode() {
			return node
		}
		return clusterNode{node, inst.peers}
	})
	local.open(inst.host.Post)
	return inst, nil
}

// clusterNode is a broker that tells its network whether it knows an active controller.
type clusterNode struct {
	*broker.Node
	peers *peerNetwork
}

// Publish implements host.Publisher.
func (n clusterNode) Publish() { n.peers.hasController.Store(n.Leader() != metadata.NoNode) }

// dataDir creates a node's data directory and returns its path.
func dataDir(dir, name string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "pawlmaelstrom-")
	}
	root := filepath.Join(dir, name)
	return root, os.MkdirAll(root, 0o755)
}

// wait blocks until the broker has stopped and returns its error.
func (i *instance) wait() error { return i.host.Wait() }

// receive handles a message from another node.
func (i *instance) receive(from string, m peerMessage) {
	if i.peers != nil {
		i.peers.receive(from, m)
	}
}

// close shuts the broker down cleanly.
func (i *instance) close() error {
	i.host.Shutdown()
	err := i.host.Wait()
	if i.peers != nil {
		i.peers.close()
	}
	return errors.Join(err, i.files.Close(), i.dir.Close())
}
