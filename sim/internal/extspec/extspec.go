// Package extspec describes the registered extensions (sim/extension) to the packages that
// cannot import them: swarm, which gives them settings, and cli.
package extspec

// Kind says what an extension adds.
type Kind string

// The kinds of extension.
const (
	Workload Kind = "workload"
	Fault    Kind = "fault"
	Checker  Kind = "checker"
)

// Spec describes one extension.
type Spec struct {
	Kind Kind
	Name string
	// OptIn leaves the extension out of a run unless the command line names it.
	OptIn bool
	// Enabled is the value of its Setting in a run that has it.
	Enabled int64
}

// Setting returns the name of the run's setting that enables the extension. It is empty for a
// fault, which has the same setting as the built-in ones.
func (s Spec) Setting() string {
	switch s.Kind {
	case Workload:
		return "clients." + s.Name
	case Checker:
		return "check." + s.Name
	}
	return ""
}

const (
	// Max is the most extensions that can be registered. It sizes an array in swarm.Config.
	Max = 32
	// MaxClients is the most clients of one workload.
	MaxClients = 100
)

var registered []Spec

// All returns the extensions in the order of their registration. The caller must not modify them.
func All() []Spec { return registered }

// Register adds a valid extension.
func Register(s Spec) {
	registered = append(registered, s) //pawl:global called only before the first run
}
