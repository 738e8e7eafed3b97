package backup

// This file checks the cluster and the object store before a backup, and chooses where the backup starts.
//
// Backups are incremental. A backup's manifest describes a copy of each partition (Partition), whose records are in
// objects called chunks. A new backup continues the copies of an earlier one, its base, by adding chunks for the newer
// records. The base may also be an attempt, which is an unfinished backup that has saved its progress.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// CreatePlan says what Create would do.
type CreatePlan struct {
	// Base is the backup or attempt whose copies are continued, if there is one.
	Base   string `json:"base,omitempty"`
	Topics int    `json:"topics"`
	// Delete lists the backups beyond CreateOptions.Keep.
	Delete []string `json:"delete"`
	// Foreign lists the backups of other histories of the cluster, which are kept.
	Foreign []string `json:"foreign,omitempty"`
	// Adopted lists the backups of other histories that CreateOptions.Adopt lets expire.
	Adopted []string `json:"adopted,omitempty"`
}

// PlanCreate checks the cluster and the store, and changes neither.
func PlanCreate(env *Env, options CreateOptions) (*CreatePlan, error) {
	return newCreation(env, options).prepare()
}

// checkCluster checks that the cluster supports backups and hides no topics or schemas, and sets c.settings.
func (c *creation) checkCluster() (topo *topology, err error) {
	err = c.env.retry(kclient.Retriable, func() (err error) {
		if topo, err = c.client.connect(); err != nil {
			return err
		}
		if err := cmp.Or(c.client.checkFeatureLevel(), c.checkVisible(topo), c.client.checkMayReadSchemas()); err != nil {
			return err
		}
		c.settings, err = c.client.describeTopicSettings(topo.topics)
		return err
	})
	return topo, err
}

// prepare chooses the backup's id, and loads the copies to continue: those of the newest readable backup, or of a
// later attempt.
func (c *creation) prepare() (*CreatePlan, error) {
	topo, err := c.checkCluster()
	if err != nil {
		return nil, err
	}
	c.clusterID = topo.clusterID
	if tiered, err := c.repository.list(objstore.OwnerPrefix); err != nil || len(tiered) > 0 {
		return nil, cmp.Or(err, errors.New("the URL holds tiered topics; give backups a prefix of their own"))
	}
	complete, attempts, err := c.repository.listAll()
	if err != nil {
		return nil, err
	}
	// If an attempt and a complete backup have the same id, the stable sort puts the complete one last, as the newer.
	all := slices.Concat(attempts, complete)
	slices.SortStableFunc(all, func(a, b manifestObject) int { return cmp.Compare(a.id, b.id) })
	c.id = nextID(newestID(all), c.options.Nonce)
	c.earlier, c.attempts = complete, attempts

	base, err := c.newestIntact(complete)
	if err == nil && base != nil {
		err = c.checkContinues(base, topo)
	}
	if err == nil && newestID(attempts) > newestID(complete) {
		base, err = c.newestIntact(all)
	}
	if err != nil {
		return nil, err
	}
	plan, err := c.planExpiry(topo)
	if err != nil || base == nil || c.options.Full {
		return plan, err
	}
	plan.Base = base.ID
	return plan, c.adopt(base)
}

// planExpiry sets c.history and c.ancestry. The history is read after the listing, so that it has each listed backup.
func (c *creation) planExpiry(topo *topology) (plan *CreatePlan, err error) {
	if c.history, err = c.client.readHistory(); err != nil {
		return nil, err
	}
	if c.ancestry, err = c.findAncestry(); err != nil {
		return nil, err
	}
	withNew := append(slices.Clip(c.earlier), manifestObject{}) // the new backup counts toward Keep
	// The prefix may have copies of another cluster's backups.
	for _, o := range expiredBackups(withNew, c.ancestry.foreign, nil, c.keep()) {
		if m, err := c.repository.getManifest(o); err == nil && m.ClusterID != c.clusterID {
			c.ancestry.foreign = append(c.ancestry.foreign, o.id)
		} else if err != nil && !isUnreadable(err) {
			return nil, err
		}
	}
	slices.Sort(c.ancestry.foreign)
	plan = &CreatePlan{Topics: len(topo.topics), Delete: []string{}, Foreign: c.ancestry.foreign, Adopted: c.ancestry.adopted}
	if len(plan.Foreign) > 0 {
		c.env.Warn(describeForeign(plan.Foreign) + "; they are kept: give a clone its own prefix, or add --adopt once to let --keep expire them")
	}
	c.spareUnfinished(topo)
	for _, o := range c.earlier {
		if c.options.Confirmed != nil && !slices.Contains(c.options.Confirmed, o.id) {
			c.spared = append(c.spared, o.id)
		}
	}
	for _, o := range expiredBackups(withNew, plan.Foreign, c.spared, c.keep()) {
		plan.Delete = append(plan.Delete, o.id)
	}
	return plan, nil
}

// checkContinues checks that the cluster has not been wiped since the previous backup, and sets c.previous.
func (c *creation) checkContinues(previous *Manifest, topo *topology) error {
	c.previous = previous
	if topo.hasTopicOf(previous) {
		return nil
	}
	return c.env.retry(kclient.Retriable, func() error {
		topo, err := c.client.connect()
		if err != nil {
			return err
		}
		return c.checkNotWiped(topo)
	})
}

func (topo *topology) hasTopicOf(m *Manifest) bool {
	return slices.ContainsFunc(m.Topics, func(t Topic) bool { return topo.byName[t.Name] != nil && hexID(topo.byName[t.Name].ID) == t.ID })
}

// checkNotWiped returns an error if earlier backups have topics, and nothing shows that they are this cluster's: it has
// none of the newest one's topics, and has recorded the time of none. Such a cluster has been started again on empty
// disks, which may give it the same id, and its backups must not displace the old ones.
func (c *creation) checkNotWiped(topo *topology) error {
	if c.previous == nil || topo.hasTopicOf(c.previous) {
		return nil
	}
	// The broker name "" selects the cluster-wide settings.
	settings, err := c.client.describeSettings(kmsg.ConfigResourceTypeBroker, []string{""})
	if err != nil {
		return err
	}
	var wiped error
	for _, o := range slices.Backward(c.earlier) {
		switch m, err := c.repository.getManifest(o); {
		case isUnreadable(err):
		case err != nil:
			return err
		case settings[""].value(metadata.LastBackupConfig) == strconv.FormatInt(m.TimeMillis, 10):
			return nil
		case wiped == nil && len(m.Topics) > 0:
			wiped = fmt.Errorf("%w: this one has the same id, but none of the topics of backup %s; restore that backup, and choose another prefix for new ones",
				objstore.ErrForeign, m.ID)
		}
	}
	return wiped
}

// checkVisible returns an error if ACLs hide a topic, which the backup would silently lack.
func (c *creation) checkVisible(topo *topology) error {
	names, err := c.client.admin().ListResources(kmsg.ConfigResourceTypeTopic)
	req := &kmsg.MetadataRequest{}
	for _, name := range names {
		if topo.byName[name] == nil {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if err != nil || req.Topics == nil {
		return err
	}
	resp, err := send[*kmsg.MetadataResponse](c.client, c.client.node, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return wrapf(kerr.TopicAuthorizationFailed, "topic %s", orEmpty(t.Topic))
		}
	}
	return nil
}

// newestIntact returns the last readable manifest of a list, or nil. It must belong to this cluster.
func (c *creation) newestIntact(list []manifestObject) (*Manifest, error) {
	for _, o := range slices.Backward(list) {
		m, err := c.repository.getManifest(o)
		switch {
		case errors.Is(err, objstore.ErrArchived) && o.Key == manifestPrefix+o.id: // it may be another cluster's
			return nil, fmt.Errorf("%w; or choose another prefix", err)
		case isUnreadable(err):
			c.env.Warn(fmt.Sprintf("%v; ignoring it", err))
		case err == nil && m.ClusterID != c.clusterID:
			return nil, fmt.Errorf("%w: %s is from cluster %s, and this is cluster %s; choose another prefix",
				objstore.ErrForeign, o.Key, m.ClusterID, c.clusterID)
		default:
			return m, err
		}
	}
	return nil, nil
}

// adopt takes over the copies of an earlier backup, except those that are unreadable, hold mostly compacted records, or
// are of another history and cannot be compared with the log.
func (c *creation) adopt(base *Manifest) error {
	stored, err := c.repository.listChunks()
	if err != nil {
		return err
	}
	var topics []Topic
	continues := c.continues(base)
	for _, t := range base.Topics {
		t.Partitions = slices.Clone(t.Partitions) // base may be c.previous
		topics = append(topics, t)
		compacted := c.settings[t.Name].hasPolicy("compact")
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if err := stored.checkReadable(p.Chunks); err != nil {
				c.env.Warn(fmt.Sprintf("%v; copying partition %s-%d again", err, t.Name, i))
				*p = Partition{}
			}
			// Another history has the same leader epochs, so only copier.checkLastBatch can tell its records from the log's.
			if !continues && (compacted || p.LastCRC == 0) {
				*p = Partition{}
			}
			// A copy keeps the records that compaction has since removed from the log. So it is discarded once it has
			// grown to twice FullBytes, its size when it was last made from scratch.
			hasDoubled := p.FullBytes > 0 && p.Bytes() > 2*p.FullBytes+c.options.ChunkBytes
			if compacted && hasDoubled {
				assert.Reached("backup: compacted partition copied again")
				*p = Partition{}
			}
		}
	}
	c.setTopics(topics)
	return nil
}
