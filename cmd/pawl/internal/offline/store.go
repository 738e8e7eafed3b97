package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotetopic"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/hidden"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/wsl"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

// This file has what the recoveries of a running cluster's object store share.

// A storeCluster is the running cluster to which a command is connected.
type storeCluster struct {
	app     *cli.App
	ctx     context.Context // of the command
	id      string
	brokers int
	topics  kadm.TopicDetails
	lineage storeclaim.Lineage
	url     objstore.URL
	store   objstore.Store
	storeID objstore.StoreID // 0 while the cluster has no objects
}

// storeCommand is recoveryCommand for a running cluster.
func storeCommand(a *cli.App, cmd *cobra.Command, newPlan func(context.Context, *storeCluster) (recoveryPlan, error)) *cobra.Command {
	var flags planFlags
	flags.register(cmd)
	a.ClientFlags(cmd)
	cmd.Args = cli.Positional()
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		c := &storeCluster{app: a, ctx: cmd.Context()}
		if err := a.WithController(cmd.Context(), "", c.describe); err != nil {
			return err
		}
		if c.store, err = openStore(cmd.Context(), c.url); err != nil {
			return err
		}
		plan, err := newPlan(cmd.Context(), c)
		if err != nil {
			return fmt.Errorf("%w; nothing was changed", err)
		}
		return flags.run(a, cmd, plan, c.url.String())
	}
	return cmd
}

func openStore(ctx context.Context, url objstore.URL) (objstore.Store, error) {
	if err := wsl.Require("a file URL"); err != nil && url.Dir != "" {
		return nil, err
	}
	client, err := backend.Open(url)
	if err != nil {
		return nil, err
	}
	return client.Store(ctx), nil
}

func (c *storeCluster) describe(ctx context.Context, client *kgo.Client) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	wire.SetTag(&req.UnknownTags, wire.TagStoreClaims, 1)
	resp, err := req.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	if resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) == 0 { // the response then has no tags
		return kerr.ClusterAuthorizationFailed
	}
	lineage, ok := wire.GetTagBytes(&resp.UnknownTags, wire.TagStoreClaims)
	if !ok {
		return errors.New("this needs a pawl cluster")
	}
	storeID, _ := wire.GetTag(&resp.UnknownTags, wire.TagStoreID)
	c.id, c.brokers, c.lineage, c.storeID = resp.ClusterID, len(resp.Brokers), storeclaim.ParseLineage(string(lineage)), objstore.StoreID(storeID)
	admin := c.app.Admin(client)
	if c.topics, err = admin.ListTopics(ctx); err != nil {
		return err
	}
	if isHidden, err := hidden.Topics(ctx, client); err != nil || isHidden {
		return cmp.Or(err, errors.New("a topic that ACLs hide would pass for a deleted one, so this needs Describe on every topic"))
	}
	brokers, err := admin.DescribeBrokerConfigs(ctx, resp.ControllerID)
	for _, broker := range brokers {
		err = cmp.Or(err, broker.Err)
		for _, config := range broker.Configs {
			if config.Key == "pawl.remote.url" && config.MaybeValue() != "" {
				c.url, err = objstore.ParseURL(config.MaybeValue())
				return err
			}
		}
	}
	return cmp.Or(err, errors.New("the cluster has no object store; set remote.log.storage.system.enable=true and pawl.remote.url on every node"))
}

func (c *storeCluster) create(ctx context.Context, t *remotetopic.Topic, store objstore.StoreID, validateOnly bool) error {
	a, req := c.app, kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.ValidateOnly, req.TimeoutMillis = []kmsg.CreateTopicsRequestTopic{t.Request(store)}, validateOnly, a.BrokerTimeoutMillis()
	return a.WithController(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		resp, err := req.RequestWith(ctx, client)
		if err != nil || len(resp.Topics) != 1 {
			return cmp.Or(err, errors.New("the response lacks the topic"))
		}
		return kclient.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	})
}

// A foreignClaim is the claim of another cluster, or of another copy of this one.
type foreignClaim struct {
	storeclaim.Claim
	*storeclaim.Catalog
}

func (f foreignClaim) written() time.Time { return time.UnixMilli(int64(f.Written)).UTC() }

// readClaims returns the claims below a prefix that are not the cluster's, newest first.
func (c *storeCluster) readClaims(s objstore.Store, prefix string) (foreign []foreignClaim, err error) {
	claims, err := storeclaim.List(s, prefix)
	for _, claim := range c.lineage.Foreign(claims) {
		if claim.Run == c.lineage.Current().Run { // the cluster has renewed its claim meanwhile
			continue
		}
		data, err := s.Get(prefix+claim.String(), 0, objstore.MaxObjectBytes)
		if err != nil {
			return nil, err
		}
		catalog, err := storeclaim.DecodeCatalog(data)
		if err != nil {
			return nil, fmt.Errorf("%s%s: %w", prefix, claim, err)
		}
		foreign = append(foreign, foreignClaim{claim, catalog})
	}
	slices.SortStableFunc(foreign, func(a, b foreignClaim) int { return cmp.Compare(b.Written, a.Written) })
	return foreign, err
}

// leaseSlack allows for differences between clocks.
const leaseSlack = 5 * time.Second

var errLiveCluster = errors.New("another cluster that uses the prefix is running: it has just renewed its claim; stop it first")

// deadClaims returns the foreign claims in a store once their leases have run out, and fails if one is renewed.
func (c *storeCluster) deadClaims(ctx context.Context, s objstore.Store) ([]foreignClaim, error) {
	claims, err := c.readClaims(s, storeclaim.Prefix)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, errLiveCluster
	}
	var wait time.Duration
	for _, claim := range claims {
		wait = max(wait, time.Duration(claim.LeaseMillis)*time.Millisecond+leaseSlack-max(time.Since(claim.written()), 0))
	}
	if wait > 0 {
		fmt.Fprintf(c.app.Err, "Another cluster has used the prefix recently. Waiting %v to see whether it is running.\n", wait.Round(time.Second))
	}
	for end := time.Now().Add(wait); err == nil && time.Now().Before(end); err = c.checkNotRenewed(s, claims) {
		if franz.Sleep(ctx, max(wait/20, 100*time.Millisecond)) != nil {
			return nil, ctx.Err()
		}
	}
	return claims, err
}

func (c *storeCluster) checkNotRenewed(s objstore.Store, claims []foreignClaim) error {
	now, err := c.readClaims(s, storeclaim.Prefix)
	same := slices.EqualFunc(now, claims, func(a, b foreignClaim) bool { return a.Claim == b.Claim && a.Written == b.Written })
	if errors.Is(err, objstore.ErrNotFound) || err == nil && !same {
		return errLiveCluster
	}
	return err
}

// absentTopics returns the topics of the claims that the cluster does not serve under any name.
func (c *storeCluster) absentTopics(claims []foreignClaim) (absent []storeclaim.Topic) {
	seen := map[[16]byte]bool{}
	for _, t := range c.topics {
		seen[t.ID] = true
	}
	for _, claim := range claims {
		for _, t := range claim.Topics {
			if !seen[t.ID] {
				seen[t.ID], absent = true, append(absent, t)
			}
		}
	}
	return absent
}

// checkNotDeleted fails if the cluster has deleted or trashed one of the absent topics, whose objects only the foreign
// claims then protect. The controller reveals that when it validates a new topic with the same id.
func (c *storeCluster) checkNotDeleted(ctx context.Context, absent []storeclaim.Topic) error {
	var deleted []string
	for _, t := range absent {
		probe := remotetopic.Probe(t.ID, min(t.Replication, c.brokers))
		const anyStore, validateOnly = 1, true
		if err := c.create(ctx, probe, anyStore, validateOnly); errors.Is(err, kerr.InvalidRequest) { // only its id can be
			deleted = append(deleted, t.Name)
		} else if err != nil {
			return fmt.Errorf("checking whether this cluster has deleted topic %s: %w", t.Name, err)
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	return advice.Errorf("another copy served topics that this cluster has deleted, and all their objects would be erased: %s. "+
		"To keep one, undelete it if it is in the trash, or copy the prefix and run pawl recover remote --from COPY --topic NAME --brokers OTHER in another cluster. "+
		"To erase them here, run `pawl recover store --give-up %s`", strings.Join(deleted, ", "), strings.Join(deleted, ","))
}

// retire ends the foreign claims to the cluster's store, and keeps their catalogs.
func (c *storeCluster) retire(claims []foreignClaim) error {
	// The confirmation may have taken long.
	now := storeCluster{app: c.app}
	if err := cmp.Or(c.checkNotRenewed(c.store, claims), c.app.WithController(c.ctx, "", now.describe)); err != nil {
		return err
	}
	if len(now.absentTopics(claims)) > len(c.absentTopics(claims)) {
		return errors.New("a topic has been deleted since the plan was made, so nothing was changed; repeat the command")
	}
	for _, claim := range claims {
		if err := objstore.PutBytes(c.store, storeclaim.RetiredPrefix+claim.String(), claim.Encode()); err != nil {
			return err
		}
		if err := c.store.Delete(claim.Key()); err != nil {
			return err
		}
	}
	return nil
}

// markers returns the id in one of the cluster's markers in its store, or 0, and the keys of other clusters' markers.
func (c *storeCluster) markers() (own objstore.StoreID, others []string, err error) {
	markers, err := objstore.ListAll(c.store, objstore.OwnerPrefix)
	for _, marker := range markers {
		if _, id := objstore.ParseOwnerKey(marker.Key); marker.Key != objstore.OwnerKey(c.id, id) {
			others = append(others, marker.Key)
		} else if own == 0 || id == c.storeID {
			own = id
		}
	}
	if err == nil && c.storeID != 0 && own != c.storeID {
		err = objstore.MissingMarker(objstore.OwnerKey(c.id, c.storeID))
	}
	return own, others, err
}
