package offline

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func recoverStore(a *cli.App) *cobra.Command {
	var giveUp []string
	cmd := &cobra.Command{
		Use:   "store",
		Short: "Make a restored cluster the only user of its object store",
		Long: `Declare that no other copy of a running cluster will use its object store again. After a restore, a recovery of the quorum
or the start of a clone, the cluster deletes no objects until then, and pawl cluster health reports store-shared.

The command needs access to the cluster's pawl.remote.url. It is rejected while another copy runs, and if another copy served
a topic that this cluster has deleted, unless --give-up names that topic.`,
		Example: "  pawl recover store --dry-run",
	}
	cmd.Flags().StringSliceVar(&giveUp, "give-up", nil, "deleted topics whose objects may be erased although another copy served them")
	return storeCommand(a, cmd, func(ctx context.Context, c *storeCluster) (recoveryPlan, error) { return planStore(ctx, c, giveUp) })
}

type storePlan struct {
	URL string `json:"url"`
	// LastUsed has the time at which each other copy last renewed its claim.
	LastUsed []time.Time `json:"last_used"`
	// Absent names the tiered topics that another copy served and this cluster does not.
	Absent []string `json:"absent"`

	cluster *storeCluster
	claims  []foreignClaim
}

func planStore(ctx context.Context, c *storeCluster, giveUp []string) (recoveryPlan, error) {
	own, others, err := c.markers()
	if err != nil {
		return nil, err
	}
	if own == 0 || len(others) > 0 {
		return nil, fmt.Errorf("%s is not marked as this cluster's; pawl recover remote takes over the prefix of a lost cluster", c.url)
	}
	plan := &storePlan{URL: c.url.String(), LastUsed: []time.Time{}, Absent: []string{}, cluster: c}
	if plan.claims, err = c.deadClaims(ctx, c.store); err != nil {
		return nil, err
	}
	for _, claim := range plan.claims {
		plan.LastUsed = append(plan.LastUsed, claim.written())
	}
	absent := c.absentTopics(plan.claims)
	for _, t := range absent {
		plan.Absent = append(plan.Absent, t.Name)
	}
	for _, name := range giveUp {
		if !slices.Contains(plan.Absent, name) {
			return nil, fmt.Errorf("--give-up %s: this cluster serves that topic, or no other copy claims it", name)
		}
	}
	return plan, c.checkNotDeleted(ctx, slices.DeleteFunc(absent, func(t storeclaim.Topic) bool { return slices.Contains(giveUp, t.Name) }))
}

func (p *storePlan) describe(w io.Writer) {
	if len(p.claims) == 0 {
		fmt.Fprintf(w, "No other copy of the cluster has a claim to %s.\n", p.URL)
		return
	}
	for _, at := range p.LastUsed {
		fmt.Fprintf(w, "Another copy of the cluster last used %s at %s.\n", p.URL, at.Format(time.RFC3339))
	}
	fmt.Fprintln(w, "This cluster will delete the objects of the offsets and topics that it has deleted, even if another copy needs them.")
	if len(p.Absent) > 0 {
		fmt.Fprintf(w, "warning: another copy had topics that this cluster lacks: %s\n", strings.Join(p.Absent, ", "))
		fmt.Fprintln(w, "Deleted ones that --give-up names lose all their objects. The objects of the others are kept.")
	}
}

func (p *storePlan) apply() (string, error) {
	return "The cluster is the only user of its store, and will notice that within a few minutes.", p.cluster.retire(p.claims)
}
