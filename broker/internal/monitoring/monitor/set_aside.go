package monitor

import (
	"fmt"
	"path"
	"strings"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/storage"
)

// recordsSetAside reports the first data directory with records that followers have set aside.
func recordsSetAside(v *view) []health.Problem {
	for _, d := range v.Dirs {
		if d.SetAsideFiles == 0 {
			continue
		}
		text := "the node has set aside records that the leader lacked, of " + logName(v, d.FirstSetAside)
		if d.SetAsideFiles > 1 {
			text += fmt.Sprintf(" (and %d more)", d.SetAsideFiles-1)
		}
		quoted := "'" + strings.ReplaceAll(path.Join(d.Path, storage.SetAsideDir), "'", `'\''`) + "'"
		nextStep := fmt.Sprintf("on node %d, read them with pawl dump --records --undecided %s; "+
			"once they are saved or not needed, run rm -r %[2]s", v.Node, quoted)
		return []health.Problem{localProblem(v, health.RecordsSetAside, text, unverifiedCause, nextStep)}
	}
	return nil
}
