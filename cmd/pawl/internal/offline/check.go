package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// errCorrupt makes pawl check exit with 1 when it has findings.
var errCorrupt = errors.New("the data directory is corrupt")

// Check is `pawl check`.
func Check(a *cli.App) *cobra.Command {
	var flags dirFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Verify every byte of a stopped broker's data directory",
		Long: `Verify every checksum, index and invariant in the data directory of a stopped broker, without changing it. Each
corruption is reported on one line with its file and position, and the exit status is 1. With several directories, each
file is named with its directory.`,
		Example: "  pawl check --data-dir /var/lib/pawl\n  pawl check --config /etc/pawl/server.properties",
		Args:    cli.Positional(),
		RunE: func(*cobra.Command, []string) error {
			paths, err := flags.paths()
			if err != nil {
				return err
			}
			text := a.Out
			if asJSON {
				text = io.Discard
			}
			findings, corrupt, err := checkAll(paths, text)
			if err == nil && asJSON {
				err = json.NewEncoder(a.Out).Encode(struct {
					OK       bool              `json:"ok"`
					Findings []storage.Finding `json:"findings"`
				}{len(findings) == 0, append([]storage.Finding{}, findings...)})
			}
			if err == nil && len(findings) > 0 {
				err = fmt.Errorf("%s: %w (findings: %d)", strings.Join(corrupt, ", "), errCorrupt, len(findings))
			}
			return err
		},
	}
	flags.register(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// checkAll checks each directory and prints its result. It returns all findings, and the directories that
// have any. Among several directories, one that cannot be read is a finding, so that the others are still
// checked. A directory that a running broker has locked is always an error.
func checkAll(paths []string, w io.Writer) (all []storage.Finding, corrupt []string, err error) {
	for _, dir := range paths {
		findings, err := checkDirectory(dir)
		if err != nil {
			if len(paths) == 1 || errors.Is(err, vfs.ErrLocked) {
				return nil, nil, err
			}
			findings = []storage.Finding{{What: strings.TrimPrefix(err.Error(), dir+": ")}}
		}
		okLine := "ok"
		if len(paths) > 1 {
			okLine = dir + ": ok"
			for i := range findings {
				findings[i].File = filepath.Join(dir, findings[i].File)
			}
		}
		for i := range findings {
			fmt.Fprintln(w, &findings[i])
		}
		if len(findings) > 0 {
			all = append(all, findings...)
			corrupt = append(corrupt, dir)
		} else if _, err := fmt.Fprintln(w, okLine); err != nil {
			return nil, nil, err
		}
	}
	return all, corrupt, nil
}

func checkDirectory(dir string) ([]storage.Finding, error) {
	files, unlock, err := openForReading(dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	findings, err := storage.Check(files)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	// problem describes a corrupt or missing meta.properties whose checksummed copy is intact.
	if _, problem, err := host.CheckIdentity(files); err != nil {
		findings = append(findings, storage.Finding{File: metaFileName, What: err.Error()})
	} else if problem != "" {
		findings = append(findings, storage.Finding{File: metaFileName, What: problem + "; the next start restores it"})
	}
	return findings, nil
}
