package monitor

import (
	"fmt"
	"path"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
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
		dir := path.Join(d.Path, storage.SetAsideDir)
		next := advice.New("on node %d, read them with `pawl dump %s --records --undecided`", v.Node, dir).
			Or("once they are saved or not needed, run `rm -r %s`", dir)
		return []health.Problem{advised(localProblem(v, health.RecordsSetAside, text, unverifiedCause, ""), next)}
	}
	return nil
}
