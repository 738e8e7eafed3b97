package swarm

import "github.com/pawlbroker/pawl/sim/internal/extspec"

// extensionSettings holds the settings of the registered extensions, in the order of extspec.All.
type extensionSettings [extspec.Max]int64

func (e *extensionSettings) fields() (fields []field) {
	for i, spec := range extspec.All() {
		switch spec.Kind {
		case extspec.Workload:
			fields = append(fields, field{spec.Setting(), &e[i], 0, extspec.MaxClients})
		case extspec.Checker:
			fields = append(fields, field{spec.Setting(), &e[i], 0, 1})
		}
	}
	return fields
}

// defaultExtensions enables the extensions that every seed has.
func defaultExtensions() (e extensionSettings) {
	for i, spec := range extspec.All() {
		if !spec.OptIn {
			e[i] = spec.Enabled
		}
	}
	return e
}

// Extension returns the setting of a workload or checker of package extension: the number of the
// workload's clients, or 1 if the checker is enabled. It is 0 if the run has no such extension.
func (c *Config) Extension(name string) int64 {
	for i, spec := range extspec.All() {
		if spec.Name == name {
			return c.extensions[i]
		}
	}
	return 0
}
