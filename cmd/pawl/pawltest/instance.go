package pawltest

import (
	"context"

	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// Instance is one instance of the application under test. The fault "crash" kills and restarts it. The fault
// "fencing" starts a replacement while the old process is still running. The fault "graceful-restart" ends its
// context, and gives it 10 s to return.
type Instance struct {
	cluster    *Cluster
	supervised *faults.Instance
}

// Run starts an instance of the application, by calling main in a goroutine. main must create its clients
// with dialer, and close them and return once ctx ends. If main returns an error while ctx is still active, it
// is called again after a second, as by a supervisor. If it returns nil then, the instance has finished.
//
// A crash first closes the dialer's connections and then cancels ctx, so that no final commit reaches the
// cluster. Calls of main may overlap after a fault. The cluster must be in memory.
func (c *Cluster) Run(name string, main func(ctx context.Context, dialer *Dialer) error) *Instance {
	c.t.Helper()
	c.requireMemory("Run")
	i := &Instance{c, c.injector.Run(name, func(ctx context.Context, client *relay.Client) error {
		return main(ctx, &Dialer{c, client})
	})}
	c.instances = append(c.instances, i)
	return i
}

// Stop shuts the instance down for good. It cancels the context of main, leaves its connections open, and
// waits until it returns.
func (i *Instance) Stop() {
	i.cluster.t.Helper()
	i.cluster.check(i.supervised.Stop(applicationTimeout))
}
