package offline

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotetopic"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/objstore"
)

func recoverRemote(a *cli.App) *cobra.Command {
	var from, history string
	var source objstore.URL
	var names, set []string
	settings := map[string]string{}
	cmd := &cobra.Command{
		Use:   "remote --from URL",
		Short: "Serve the tiered topics of a lost cluster from its object store",
		Long: `Create the tiered topics of a lost cluster in a running one, with their names, settings and uploaded records at their offsets.

If URL is the running cluster's pawl.remote.url, that cluster takes over the prefix. Otherwise the objects are copied to its own
prefix, and URL is only read. The command needs access to both. It is rejected while the other cluster runs.

The topics' retention waits for a day to a week. To keep the records that have become too old for good, add --set retention.ms=-1.`,
		Example: "  pawl recover remote --from s3://my-bucket/east --dry-run\n  pawl recover remote --from s3://my-bucket/east --topic events --yes",
		PreRunE: func(*cobra.Command, []string) (err error) {
			if source, err = objstore.ParseURL(from); err != nil {
				return cli.Usage("--from: %v", err)
			}
			for _, setting := range set {
				name, value, ok := strings.Cut(setting, "=")
				if !ok || name == "" || name == "remote.storage.enable" {
					return cli.Usage("--set %s: want a topic setting as key=value, other than remote.storage.enable", setting)
				}
				if settings[name], err = units.Expand(name, value); err != nil {
					return cli.Usage("--set %v", err)
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "the lost cluster's pawl.remote.url")
	cmd.Flags().StringVar(&history, "history", "", "recover this copy of the lost cluster, as the plan names it (default the last to use URL)")
	cmd.Flags().StringArrayVar(&names, "topic", nil, "recover only this topic; may be repeated")
	cmd.Flags().StringArrayVar(&set, "set", nil, "topic setting as key=value, which replaces that of every recovered topic; may be repeated")
	return storeCommand(a, cmd, func(ctx context.Context, c *storeCluster) (recoveryPlan, error) {
		p := &remotePlan{
			From: source.String(), To: c.url.String(), Topics: []*remotetopic.Topic{}, Present: []string{}, Omitted: []omission{},
			ctx: ctx, cluster: c, chosen: history, settings: settings,
		}
		return p, p.prepare(source, names)
	})
}

type remotePlan struct {
	From     string               `json:"from"`
	To       string               `json:"to"`
	InPlace  bool                 `json:"in_place"` // the cluster takes over the prefix, and nothing is copied
	History  string               `json:"history"`  // the name of its claim
	LastUsed time.Time            `json:"last_used"`
	Topics   []*remotetopic.Topic `json:"topics"`
	Present  []string             `json:"present"` // the topics that the cluster has already
	Omitted  []omission           `json:"omitted"`

	ctx          context.Context
	cluster      *storeCluster
	claims       []foreignClaim
	catalogs     []foreignClaim    // also the retired ones; that of History is the first
	chosen       string            // --history
	settings     map[string]string // --set
	diverged     bool              // a planned topic has records in another history
	storeID      objstore.StoreID
	otherMarkers []string
}

func (p *remotePlan) prepare(url objstore.URL, names []string) error {
	c := p.cluster
	source, err := openStore(p.ctx, url)
	if err != nil {
		return err
	}
	if p.claims, err = c.deadClaims(p.ctx, source); err != nil {
		return fmt.Errorf("%s: %w", url, err)
	}
	retired, err := c.readClaims(source, storeclaim.RetiredPrefix)
	if err != nil {
		return err
	}
	catalogs := slices.Concat(p.claims, retired)
	if len(catalogs) == 0 {
		return fmt.Errorf("%s has no catalog of another cluster's tiered topics, which clusters write from release 0.4.0 on; pawl dump --records reads any object", url)
	}
	eligible := catalogs
	if p.chosen != "" {
		i := slices.IndexFunc(catalogs, func(f foreignClaim) bool { return f.Claim.String() == p.chosen })
		if i < 0 {
			return fmt.Errorf("%s has no history %s; --dry-run without --history names them", url, p.chosen)
		}
		eligible = catalogs[i : i+1]
		catalogs = slices.Concat(eligible, catalogs[:i], catalogs[i+1:])
	}
	p.catalogs, p.History, p.LastUsed = catalogs, catalogs[0].Claim.String(), catalogs[0].written()
	if err := p.inspectDestination(catalogs[0].Claim); err != nil {
		return err
	}
	if p.InPlace {
		source = c.store
		if err := c.checkNotDeleted(p.ctx, c.absentTopics(p.claims)); err != nil {
			return err
		}
	}
	topics, err := selectTopics(eligible, names)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if err := p.addTopic(source, topic); err != nil {
			return fmt.Errorf("topic %s: %w", topic.Name, err)
		}
	}
	return p.findOmissions(source)
}

// inspectDestination finds out whether the cluster's store is the one with a claim, whatever their URLs.
func (p *remotePlan) inspectDestination(claim storeclaim.Claim) (err error) {
	for _, prefix := range []string{storeclaim.Prefix, storeclaim.RetiredPrefix} {
		claims, err := storeclaim.List(p.cluster.store, prefix)
		if err != nil {
			return err
		}
		p.InPlace = p.InPlace || slices.Contains(claims, claim)
	}
	if p.storeID, p.otherMarkers, err = p.cluster.markers(); err == nil && !p.InPlace && (p.storeID == 0 || len(p.otherMarkers) > 0) {
		return fmt.Errorf("%s, the cluster's pawl.remote.url, is not marked as its own; see pawl cluster health", p.To)
	}
	p.storeID = cmp.Or(p.storeID, objstore.StoreID(rand.Int64()|1))
	return err
}

func topicsOf(catalogs []foreignClaim) (all []storeclaim.Topic) {
	for _, catalog := range catalogs {
		all = append(all, catalog.Topics...)
	}
	return all
}

// selectTopics returns the topics of the first catalog, or each named one from the first catalog that has it.
func selectTopics(catalogs []foreignClaim, names []string) (selected []storeclaim.Topic, err error) {
	if len(names) == 0 {
		return catalogs[0].Topics, nil
	}
	all := topicsOf(catalogs)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		i := slices.IndexFunc(all, func(t storeclaim.Topic) bool { return t.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("found no tiered topic %s; --dry-run without --topic names them", name)
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

func (p *remotePlan) addTopic(source objstore.Store, topic storeclaim.Topic) error {
	if existing, ok := p.cluster.topics[topic.Name]; ok && existing.ID == topic.ID {
		p.Present = append(p.Present, topic.Name)
		return nil
	}
	t, err := remotetopic.Survey(source, topic, topicsOf(p.catalogs)...)
	if err != nil {
		return err
	}
	t.Configs = map[string]string{}
	maps.Copy(t.Configs, topic.Configs)
	maps.Copy(t.Configs, p.settings)
	p.Topics = append(p.Topics, t)
	if err := p.validate(t); err != nil {
		return fmt.Errorf("%w; --topic selects the others", err)
	}
	return nil
}

// validate fits a topic's replication factor to the cluster, and checks that the cluster would create it.
func (p *remotePlan) validate(t *remotetopic.Topic) error {
	t.Replication = min(t.Replication, p.cluster.brokers)
	const validateOnly = true
	return p.cluster.create(p.ctx, t, p.storeID, validateOnly)
}

func (p *remotePlan) describe(w io.Writer) {
	fmt.Fprintf(w, "The lost cluster (history %s) last used %s at %s.\n", p.History, p.From, p.LastUsed.Format(time.RFC3339))
	for _, t := range p.Topics {
		t.Describe(w)
	}
	for _, name := range p.Present {
		fmt.Fprintf(w, "%s: already in this cluster\n", name)
	}
	if len(p.Present) > 0 && len(p.settings) > 0 {
		fmt.Fprintln(w, "--set does not change the topics that are already in this cluster.")
	}
	for _, o := range p.Omitted {
		o.describe(w)
	}
	if p.InPlace {
		fmt.Fprintln(w, "This cluster takes over the prefix, and deletes the objects that are beyond these retention settings when the retention resumes.")
		if len(p.Topics) > 0 && p.settings["retention.ms"] == "" {
			fmt.Fprintln(w, "To keep the records that have become too old, add --set retention.ms=-1.")
		}
	} else if len(p.Topics) > 0 {
		fmt.Fprintf(w, "The objects are copied to %s.\n", p.To)
	}
	fmt.Fprintln(w, "Records that were not uploaded are lost, and their offsets will be reused. Group offsets, ACLs and schemas are not recovered.")
}

func (p *remotePlan) apply() (string, error) {
	if p.InPlace {
		if p.diverged && p.chosen == "" {
			return "", advice.Errorf("histories diverge, and after a takeover the omitted records expire with the recovered ones: "+
				"copy the prefix if you need both, and choose one, such as `--history %s`", p.History)
		}
		if err := p.takeOver(); err != nil {
			return "", err
		}
	}
	for _, t := range p.Topics {
		const validateOnly = false
		err := t.PrepareObjects(p.cluster.store, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())))
		if err == nil {
			err = p.cluster.create(p.ctx, t, p.storeID, validateOnly)
		}
		if err != nil {
			return "", fmt.Errorf("topic %s: %w", t.Name, err)
		}
	}
	if len(p.Topics)+len(p.Omitted) == 0 && !p.InPlace {
		return "No topic is left to recover. The objects of those in this cluster were neither copied nor checked.", nil
	}
	if len(p.Omitted) > 0 {
		return fmt.Sprintf("The planned topics are recovered. Restart their producers and consumers. Keep %s: it may have the only copy of the omitted records.", p.From), nil
	}
	return "The topics are recovered. Restart their producers and consumers.", nil
}

// takeOver replaces the lost cluster's claims and markers.
func (p *remotePlan) takeOver() error {
	c := p.cluster
	err := c.retire(p.claims)
	if err == nil {
		err = objstore.PutBytes(c.store, objstore.OwnerKey(c.id, p.storeID), []byte(c.id+"\n"))
	}
	for i := 0; i < len(p.otherMarkers) && err == nil; i++ {
		err = c.store.Delete(p.otherMarkers[i])
	}
	return err
}
