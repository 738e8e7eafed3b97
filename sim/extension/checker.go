package extension

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
	"github.com/pawlbroker/pawl/sim/internal/workload"
)

// A Checker observes a run without changing it, and reports a violation with [Run.Failf]. That includes the runs of
// compare and incidents.
type Checker struct {
	// Name is the name of the check in reports. The setting check.NAME is 1 in a run that has the checker.
	Name string
	// OptIn leaves the checker out of a run unless --set check.NAME=1 is given.
	OptIn bool
	// New is called before each run, and returns functions that share the state of that run.
	New func(*Run) CheckerFuncs
}

// CheckerFuncs are a checker's callbacks. Each may be nil, and none may modify its arguments.
type CheckerFuncs struct {
	// Exchange is called when a request of any simulated client has finished, with the results that
	// [Client.Send] describes. The request and the response have a version that the node supports, and are valid
	// until Exchange returns. Requests between nodes are not included.
	Exchange func(node int32, req kmsg.Request, resp kmsg.Response, err error)
	// MetadataChanged is called when the metadata log has advanced; see [Run.Metadata].
	MetadataChanged func()
	// Finish is called at the end of a run that has not failed, with the operations of the built-in clients
	// whose history is checked for linearizability. In a measured run, as of compare and incidents, it has an append for
	// each record that the producer was offered, and the final logs of those records.
	Finish func(*history.History)
}

func (c Checker) spec() extspec.Spec {
	return extspec.Spec{Kind: extspec.Checker, Name: c.Name, OptIn: c.OptIn, Enabled: 1}
}

func (c Checker) validate() error {
	if c.New == nil {
		return errors.New("the function New is nil")
	}
	return nil
}

func (Checker) params() []extspec.Param { return nil }

func (c Checker) register() { workload.RegisterExternal(c.attach) }

// attach creates the checker's callbacks for one run, and connects them to it. It does nothing if the run's settings
// leave the checker out. Each callback runs inside run.call, which turns a panic into a violation.
func (c Checker) attach(s *workload.Set) (e workload.External) {
	if s.Config.Extension(c.Name) == 0 {
		return e
	}
	run := &Run{s.Cluster, c.spec()}
	var funcs CheckerFuncs
	run.call(func() { funcs = c.New(run) })
	if funcs.Exchange != nil {
		e.Exchange = func(node int, req kmsg.Request, resp kmsg.Response, err error) {
			run.call(func() { funcs.Exchange(int32(node)+1, req, resp, err) })
		}
	}
	if funcs.MetadataChanged != nil {
		s.Observers = append(s.Observers, &metadataObserver{run: run, changed: funcs.MetadataChanged})
	}
	if funcs.Finish != nil {
		e.Finish = func(operations *history.History) { run.call(func() { funcs.Finish(operations) }) }
	}
	return e
}

// metadataObserver calls changed once for each change, although every node applies it.
type metadataObserver struct {
	cluster.NopObserver
	run     *Run
	changed func()
	offset  metadata.Offset // of the newest image at the last call
}

// ImageChanged implements cluster.Observer.
func (o *metadataObserver) ImageChanged(*cluster.Machine) {
	if offset := o.run.cluster.Check.Newest().Offset(); offset != o.offset {
		o.offset = offset
		o.run.call(o.changed)
	}
}
