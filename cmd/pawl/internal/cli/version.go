package cli

import (
	"cmp"
	"fmt"
	"io"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// Version is what this binary was built from.
type Version struct {
	Version  string `json:"version"`            // of the module, or "(devel)"
	Revision string `json:"revision,omitempty"` // of the repository
	Time     string `json:"time,omitempty"`     // of the revision
	Modified bool   `json:"modified"`           // built from changed files
	Go       string `json:"go"`
}

// packagedVersion is set by the linker in make dist.
var packagedVersion string

// BuildVersion reads what the go command recorded in the binary.
func BuildVersion() Version {
	v := Version{Version: "(devel)"}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	v.Go = info.GoVersion
	v.Version = cmp.Or(packagedVersion, info.Main.Version, v.Version)
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			v.Revision = s.Value
		case "vcs.time":
			v.Time = s.Value
		case "vcs.modified":
			v.Modified = s.Value == "true"
		}
	}
	return v
}

func (v Version) String() string {
	s := "pawl " + v.Version
	if v.Revision != "" {
		s += " " + v.Revision
	}
	if v.Modified {
		s += " (modified)"
	}
	return s + " " + v.Go
}

func versionCommand(console *Console) *cobra.Command {
	cmd := &cobra.Command{
		Use: "version", Short: "Print version and build information",
		Example: "  pawl version --json", Args: Positional(),
		RunE: func(*cobra.Command, []string) error {
			v := BuildVersion()
			return console.Print(v, func(w io.Writer) { fmt.Fprintln(w, v) })
		},
	}
	cmd.Flags().BoolVar(&console.json, "json", false, "print JSON")
	return cmd
}
