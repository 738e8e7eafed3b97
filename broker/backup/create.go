package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// This file creates a backup:
//  1. Adopt the previous backup's copies of the partitions, which are lists of stored objects, the chunks.
//  2. Catch up: extend each copy to its partition's high watermark.
//  3. Take the cut: end offsets and group offsets that are read while no transaction commits.
//  4. Extend the copies to the cut. A retriable failure in steps 2 to 4 repeats them.
//  5. Copy the schemas, and store the manifest, which completes the backup.
//  6. Delete what no kept backup needs.
//
// Meanwhile it periodically saves its progress: a manifest of the copies so far, from which the next backup continues
// if this one fails. Backup ids increase. A running backup that finds a greater id in the store is superseded, and stops.

// CreateOptions configure Create.
type CreateOptions struct {
	// Nonce is the random part of the backup's id.
	Nonce uint32
	// Full copies everything, instead of continuing the copies of the last backup.
	Full bool
	// Keep is the number of backups to keep, including the new one, or 0 for all. Foreign backups stay, and do not count.
	Keep int
	// Confirmed, unless it is nil, is the CreatePlan.Delete that a user has confirmed. No other backup is deleted.
	Confirmed []string
	// Adopt takes the foreign backups for the cluster's own, so that they expire.
	Adopt bool
	// MaxPause bounds the time for which a cut pauses commits.
	MaxPause time.Duration
	// ChunkBytes is the size at which a chunk is complete.
	ChunkBytes int64
	// SaveInterval is the least time between two saves of the progress.
	SaveInterval time.Duration
}

// DefaultCreateOptions returns the options of pawl backup create.
func DefaultCreateOptions() CreateOptions {
	return CreateOptions{MaxPause: 2 * time.Second, ChunkBytes: 8 << 20, SaveInterval: 5 * time.Second}
}

const (
	// catchUpGoal is the duration of a round of copying after which the cut is taken.
	catchUpGoal = 5 * time.Second
	// After a failed cut, commits run for pauseBackoff times as long as it took.
	pauseBackoff = 4
	// Saving the progress takes at most 1/saveBackoff of one worker's time.
	saveBackoff = 10
)

// Created is the result of Create.
type Created struct {
	Summary
	// CopiedBytes is how much was fetched. The rest is shared with earlier backups.
	CopiedBytes int64 `json:"copiedBytes"`
	// Deleted lists the backups beyond CreateOptions.Keep.
	Deleted []string `json:"deleted"`
	// Foreign lists the backups of other histories of the cluster, which are kept.
	Foreign []string `json:"foreign,omitempty"`
	// Adopted lists the backups of other histories that CreateOptions.Adopt lets expire.
	Adopted []string `json:"adopted,omitempty"`
}

// creation is the state of one Create.
type creation struct {
	env        *Env
	options    CreateOptions
	client     *client
	repository repository
	meter      meter
	reader     logcopy.Reader // without a rate, which meter enforces

	id, clusterID string
	// earlier lists the backups that were complete when the copies were adopted, and attempts the unfinished ones.
	earlier, attempts []manifestObject
	// previous is the newest readable one of earlier, or nil.
	previous *Manifest
	history  history // as of the beginning
	ancestry ancestry
	// spared has the ids of the backups that must not expire, because topics are being restored from them or no plan has named them.
	spared []string
	// numberedSaves counts the numbered progress objects. Only the worker that is saving uses it.
	numberedSaves int
	// settings has the topics' settings as of the last round before the cut.
	settings map[string]resourceSettings
	// cutAfter is the earliest time for the next cut.
	cutAfter clock.Instant

	// Env.Lock guards the remaining fields.

	topics []Topic        // the copies as far as the workers have reported them, sorted by name
	byID   map[string]int // index in topics
	chunks int            // written so far
	saveAt clock.Instant  // when the progress is next saved
	saving bool
}

func newCreation(env *Env, options CreateOptions) *creation {
	return &creation{env: env, options: options, client: newClient(env), repository: repository{env}, meter: meter{env: env}}
}

// Create makes a backup. It continues the copies of the last backup in the store, even an unfinished one, and
// supersedes a Create that is still running there.
func Create(env *Env, options CreateOptions) (*Created, error) {
	c, err := beginCreation(env, options)
	if err != nil {
		return nil, err
	}
	var m *Manifest
	err = env.retry(kclient.Retriable, func() (err error) {
		m, err = c.attempt()
		return err
	})
	if err == nil {
		err = c.addSchemas(m)
	}
	if err == nil {
		err = c.recordCut()
	}
	if errors.Is(err, errRolledBack) {
		env.Warn(fmt.Sprintf("%v; beginning again", err))
		return Create(env, options)
	}
	if err != nil {
		// The next backup continues from the progress, so a failure to save it only costs time.
		if !objstore.StoreFailed(err) && !errors.Is(err, ErrSuperseded) {
			_ = c.saveProgress()
		}
		return nil, err
	}
	if err := c.commit(m); err != nil {
		return nil, err
	}
	created := &Created{Summary: m.summary(), CopiedBytes: c.meter.bytes(), Foreign: m.Foreign, Adopted: c.ancestry.adopted}
	recordErr := c.recordTime(m.TimeMillis)
	created.Deleted, err = c.expire(m)
	return created, wrapf(cmp.Or(recordErr, err), "backup %s is complete, but the cleanup has failed", c.id)
}

// beginCreation prepares a backup and saves its progress. From then on, no older command deletes chunks.
func beginCreation(env *Env, options CreateOptions) (*creation, error) {
	c := newCreation(env, options)
	plan, err := c.prepare()
	if err != nil {
		return nil, err
	}
	if err := c.verifySuccessor(plan.Delete); err != nil {
		return nil, err
	}
	if err := c.saveProgress(); err != nil {
		return nil, err
	}
	complete, err := c.repository.listManifests(manifestPrefix)
	if err != nil {
		return nil, err
	}
	if newestID(complete) <= newestID(c.earlier) {
		return c, c.recordAttempt()
	}
	// A backup that has finished meanwhile may be deleting the chunks that were adopted.
	if _, err := c.repository.deleteAll([]string{progressPrefix + c.id}); err != nil {
		return nil, err
	}
	return beginCreation(env, options)
}

// attempt catches up with the partitions, takes a cut, and copies the rest below it.
func (c *creation) attempt() (*Manifest, error) {
	if err := c.env.Sleep(max(c.cutAfter.Sub(c.env.Now()), 0)); err != nil {
		return nil, err
	}
	if err := c.catchUpRepeatedly(); err != nil {
		return nil, err
	}
	topo, err := c.client.describe()
	if err != nil {
		return nil, err
	}
	began := c.env.Now()
	cut, err := c.client.takeCut(topo, c.options.MaxPause)
	c.cutAfter = c.env.Now().Add(pauseBackoff * min(c.env.Now().Sub(began), c.options.MaxPause))
	if err != nil {
		return nil, err
	}
	// The backup of a cluster that was restarted on empty disks must not displace the older backups.
	if err := cmp.Or(c.checkNotWiped(cut.topo), c.checkVisible(cut.topo)); err != nil {
		return nil, err
	}
	return c.copyCut(cut)
}

// catchUpRepeatedly runs rounds of catchUp until one is short, or they stop getting shorter, so that little is left
// to copy after the cut.
func (c *creation) catchUpRepeatedly() error {
	var previous time.Duration
	for {
		began := c.env.Now()
		if err := c.catchUp(); err != nil {
			return err
		}
		elapsed := c.env.Now().Sub(began)
		stoppedShrinking := previous > 0 && elapsed > previous*3/4
		if elapsed < catchUpGoal || stoppedShrinking {
			return nil
		}
		previous = elapsed
	}
}

// catchUp copies every partition up to its current high watermark.
func (c *creation) catchUp() error {
	topo, err := c.client.connect()
	if err != nil {
		return err
	}
	if c.settings, err = c.client.describeTopicSettings(topo.topics); err != nil {
		return err
	}
	topics := slices.DeleteFunc(slices.Clone(topo.topics), func(t *kclient.Topic) bool { return c.settings[t.Name].restorePending() })
	partitions := partitionsOf(topics)
	starts, err := c.client.listOffsets(partitions, logStart)
	if err != nil {
		return err
	}
	ends, err := c.client.listOffsets(partitions, highWatermark)
	if err != nil {
		return err
	}
	var targets []copyTarget
	for i, p := range partitions {
		targets = append(targets, copyTarget{Route: p, start: starts[i].offset, end: ends[i]})
	}
	c.selectTopics(topics)
	return c.copyAll("copying", targets)
}

// copyCut completes the copies up to a cut, and returns its manifest.
func (c *creation) copyCut(cut *cut) (*Manifest, error) {
	settings, err := c.client.describeTopicSettings(cut.topo.topics)
	if err != nil {
		return nil, err
	}
	// A topic that comes from a restore is left out, unless that restore had finished before the cut.
	isPartial := func(t *kclient.Topic) bool {
		now := settings[t.Name]
		before, known := c.settings[t.Name]
		fromRestore := now.value(metadata.RestoreIDConfig) != ""
		wasComplete := known && !before.restorePending()
		return (fromRestore && !wasComplete) || now.restorePending()
	}
	// Compacted topics go first, since compaction may invalidate the cut.
	var compacted, others []copyTarget
	for i, p := range partitionsOf(cut.topo.topics) {
		target := copyTarget{Route: p, end: cut.ends[i], atCut: true, stable: cut.stable[i].offset}
		switch {
		case isPartial(cut.topo.byName[p.Topic]):
		case settings[p.Topic].hasPolicy("compact"):
			compacted = append(compacted, target)
		default:
			others = append(others, target)
		}
	}
	c.selectTopics(slices.DeleteFunc(slices.Clone(cut.topo.topics), isPartial))
	if err := c.copyAll("finishing", append(compacted, others...)); err != nil {
		return nil, err
	}

	if err := c.client.inheritFromLeaders(cut.topo.topics, settings); err != nil {
		return nil, err
	}
	m := c.snapshot()
	m.TimeMillis, m.Brokers, m.Foreign = int64(cut.at), cut.topo.brokers, c.ancestry.foreign
	m.TopicDefaults = Settings{}
	for i := range m.Topics {
		t := &m.Topics[i]
		t.Settings, t.Inherited = settings[t.Name].own.portable(), settings[t.Name].inherited.only(clustermeta.CleanupSettings)
		maps.Copy(m.TopicDefaults, settings[t.Name].inherited)
		for j := range t.Partitions {
			// Note the size of a copy that was made from scratch, so that later backups can tell how much it has grown.
			t.Partitions[j].FullBytes = cmp.Or(t.Partitions[j].FullBytes, t.Partitions[j].Bytes())
		}
	}
	if err := c.addClusterState(m, cut.offsets); err != nil {
		return nil, err
	}
	for _, t := range cut.topo.topics {
		if isPartial(t) {
			c.env.Warn(fmt.Sprintf("topic %s is left out, because it is being restored; --keep spares its backup %s", t.Name, c.spareSource(settings[t.Name])))
		}
	}
	return m, nil
}

// addClusterState adds all but the topics to a manifest.
func (c *creation) addClusterState(m *Manifest, offsets []groupOffset) error {
	configured, err := c.client.admin().ListResources(kmsg.ConfigResourceTypeGroupConfig)
	if err != nil {
		return err
	}
	groupSettings, err := c.client.describeSettings(kmsg.ConfigResourceTypeGroupConfig, configured)
	if err != nil {
		return err
	}
	m.Groups = collectGroups(m, offsets, groupSettings)
	brokerSettings, err := c.client.describeSettings(kmsg.ConfigResourceTypeBroker, []string{""})
	if err != nil {
		return err
	}
	m.Settings = brokerSettings[""].own.portable()
	if m.Users, err = c.client.describeUsers(); err != nil {
		return err
	}
	var enforced bool
	if m.ACLs, enforced, err = c.client.describeACLs(); err != nil {
		return err
	}
	if !enforced && c.previous != nil && len(c.previous.ACLs) > 0 && !slices.Contains(c.ancestry.foreign, c.previous.ID) { // the cluster still stores them
		m.ACLs = c.previous.ACLs
		c.env.Warn(fmt.Sprintf("the ACLs cannot be read without an authorizer, so this backup keeps those of backup %s", c.previous.ID))
	}
	m.Quotas, err = c.client.describeQuotas()
	return err
}

// copyAll runs a copier for each target, and reports the progress in offsets under the name step.
func (c *creation) copyAll(step string, targets []copyTarget) error {
	total := int64(0)
	for _, t := range targets {
		total += int64(max(t.end.offset-max(c.copyOf(t.Route).End, t.start), 0))
	}
	c.meter.beginStep(step, total)
	return kclient.ForEach(c.env, len(targets), copyWorkers, func(i int) error {
		return (&copier{creation: c, target: targets[i], copy: c.copyOf(targets[i].Route)}).run()
	})
}

// commit stores the manifest, which makes the backup complete.
func (c *creation) commit(m *Manifest) error {
	stored, err := c.repository.listChunks()
	if err != nil {
		return err
	}
	if err := cmp.Or(c.checkNotSuperseded(), stored.checkReadable(m.objects())); err != nil {
		return err
	}
	m.Lineage = m.lineageAfter(c.previous, c.earlier)
	if err := c.repository.putManifest(manifestPrefix+c.id, m); err != nil {
		return err
	}
	// A newer backup that has not seen the manifest may delete its chunks.
	err = c.checkNotSuperseded()
	if errors.Is(err, ErrSuperseded) {
		return cmp.Or(c.repository.delete(manifestPrefix+c.id), err)
	}
	return err
}

// ErrSuperseded means that the store has a newer backup, whether complete or not.
var ErrSuperseded = errors.New("another pawl backup create has taken over this URL; run one at a time")

func (c *creation) checkNotSuperseded() error {
	complete, attempts, err := c.repository.listAll()
	if err == nil && max(newestID(complete), newestID(attempts)) > c.id {
		return ErrSuperseded
	}
	return err
}
