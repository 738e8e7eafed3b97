package swarm

import (
	"fmt"
	"slices"
	"strings"
)

// This file resolves conflicts between the settings that a user has chosen and those that the seed has drawn. It
// lists the unsupported combinations, each with remedies that change drawn settings. Some settings in that list
// have terse names:
//   - lax selects the lossy topic: 0 none, 1 unclean elections by config, 2 by an operator, 3 pawl.flush=os.
//   - hasty is the number of clients that change the voters concurrently.
//   - ruin lets corruption hit every node.
//   - passers and pipelines count the clients that create and delete a topic, and the pipelined producers.
//   - condition selects a latency check, and patience_ms is the clients' request timeout.
//   - stage_ms is the length of a stage: the time between lasting faults that are stacked on different nodes.
//   - upgrade, if not 0, starts the cluster at the base (oldest) feature level.
//   - Config.Load configures a measured run, or baseline, which has a fixed load in place of the workloads.
//   - member_kind is the group protocol: 0 classic, 1 consumer, 2 both.

// exclusion is a combination of settings that is unsupported, because the checkers would report behaviour that it
// allows, or because one of the settings would have no effect. Draw, which derives the settings from a seed, avoids
// these combinations, but a user's choices can bring them about.
type exclusion struct {
	reason  string
	applies func(*Config) bool
	// remedies are alternative changes that end the combination, the smallest first.
	remedies []remedy
	// ifChosen limits the exclusion to runs in which the user has chosen this setting. Draw may make the
	// combination, in which the setting is ignored.
	ifChosen string
	// invalid says that the run cannot start at all, so that Options.Verbatim does not help.
	invalid bool
}

type remedy func(*Config)

// assign returns the remedy that applies name=value words.
func assign(words string) remedy {
	return func(c *Config) {
		for _, word := range strings.Fields(words) {
			if err := c.setWord(word, word); err != nil {
				panic(err)
			}
		}
	}
}

// withoutFaults returns the remedy that disables the matching faults.
func withoutFaults(matches func(Fault) bool) remedy {
	return func(c *Config) {
		for f := range Faults() {
			if matches(f) {
				c.SetIntervalMillis(f, 0)
			}
		}
	}
}

func needsPeers(f Fault) bool { return f.spec().NeedsPeers }
func needsDisks(f Fault) bool { return f.spec().NeedsDisks }

func (c *Config) hasUnsyncedTopic() bool { return c.Lax == laxOSFlush || c.Load.Unsynced > 0 }

// noSyncingLoad disables the workloads whose writes are synced.
const noSyncingLoad = "pipelines=0 passers=0 committers=0 members=0 streams_members=0 " +
	"keyed_topics=0 producer_expiry_ms=0 tenants=0 txn_writers=0 share_consumers=0 schema_clients=0 trash_ms=0"

var exclusions = []exclusion{
	{
		reason: "there cannot be more voters than nodes", invalid: true,
		applies:  func(c *Config) bool { return c.Voters > c.Nodes },
		remedies: []remedy{func(c *Config) { c.Voters = c.Nodes }},
	}, {
		reason: "there cannot be more replicas than brokers; raise --nodes", invalid: true,
		applies:  func(c *Config) bool { return c.Replication > c.Brokers() },
		remedies: []remedy{func(c *Config) { c.Replication = c.Brokers() }},
	}, {
		reason: "min.insync.replicas cannot exceed the replication factor or the number of brokers (--nodes)", invalid: true,
		applies: func(c *Config) bool { return c.MinISR > c.Replication },
		remedies: []remedy{
			func(c *Config) { c.MinISR = c.Replication },
			func(c *Config) { c.Replication = min(c.MinISR, c.Brokers()) },
		},
	}, {
		reason: "some faults need more than one node", invalid: true,
		applies:  func(c *Config) bool { return c.Nodes == 1 && c.hasFault(needsPeers) },
		remedies: []remedy{withoutFaults(needsPeers)},
	}, {
		reason: "some faults need more than one disk", invalid: true,
		applies:  func(c *Config) bool { return c.Disks.More == 0 && c.hasFault(needsDisks) },
		remedies: []remedy{assign("more_disks=1"), withoutFaults(needsDisks)},
	}, {
		reason: "the faults of the object store need tiered topics", invalid: true,
		applies:  func(c *Config) bool { return c.Tiering.Percent == 0 && c.hasFault(needsStore) },
		remedies: []remedy{assign("tiered_percent=70"), withoutFaults(needsStore)},
	}, {
		reason:   "the checks of the quorum assume an odd number of voters",
		applies:  func(c *Config) bool { return c.Voters%2 == 0 },
		remedies: []remedy{func(c *Config) { c.Voters-- }},
	}, {
		reason:  "a fault that destroys data may take the only copy of a record unless min.insync.replicas is at least 2",
		applies: func(c *Config) bool { return c.Nodes > 1 && c.Destroys() && c.MinISR < 2 },
		remedies: []remedy{
			func(c *Config) { c.Replication, c.MinISR = max(c.Replication, 2), 2 },
			withoutFaults(Fault.Destroys),
		},
	}, {
		reason:   "concurrent voter changes may leave the quorum too small to survive a fault that destroys data",
		applies:  func(c *Config) bool { return c.Hasty > 0 && c.Destroys() },
		remedies: []remedy{assign("hasty=0"), withoutFaults(Fault.Destroys)},
	}, {
		reason:   "a node's altered files cannot be repaired if corruption may hit every node",
		applies:  func(c *Config) bool { return c.Ruin > 0 && c.AltersFiles() },
		remedies: []remedy{assign("ruin=0"), withoutFaults(Fault.AltersFiles)},
	}, {
		reason:   "with pawl.flush=os, a fault that destroys data may leave a partition without a leader",
		applies:  func(c *Config) bool { return c.hasUnsyncedTopic() && c.Nodes > 1 && c.Destroys() },
		remedies: []remedy{assign("lax=0"), assign("lax=1"), withoutFaults(Fault.Destroys)},
	}, {
		reason:   "with unclean elections, a fault that destroys data may leave a choice of replicas to an operator, and the baseline has none",
		applies:  func(c *Config) bool { return c.Load.Unclean > 0 && c.Destroys() },
		remedies: []remedy{withoutFaults(Fault.Destroys)},
	}, {
		reason: "the syncs of other workloads would make the topic with pawl.flush=os durable",
		applies: func(c *Config) bool {
			others := c.Pipelines + c.Passers + c.Committers + c.Members + c.Streams.Members +
				c.Cleanup.Topics + c.Access.Tenants + c.Transactions.Writers + c.Share.Consumers
			return c.Lax == laxOSFlush && c.Producers+c.Schemas.Clients+c.Trash.RetentionMillis+others > 0
		},
		remedies: []remedy{
			assign("lax=0"), assign("lax=1"),
			assign(noSyncingLoad + " producers=0 idempotent=1 think_us=200000"), assign(noSyncingLoad + " producers=0"),
		},
	}, {
		reason:   "the checker allows for the expiry of producer ids only on the topics of the cleanup workload",
		applies:  func(c *Config) bool { return c.Cleanup.ProducerExpiryMillis > 0 && c.Cleanup.Topics == 0 },
		remedies: []remedy{assign("producer_expiry_ms=0"), assign("keyed_topics=1")},
	}, {
		reason: "an idempotent producer that retries after its id has expired stores duplicates",
		applies: func(c *Config) bool {
			return c.Cleanup.ProducerExpiryMillis > 0 && c.Idempotent+c.Pipelines+c.Passers > 0
		},
		remedies: []remedy{assign("producer_expiry_ms=0"), func(c *Config) {
			c.Producers += c.Idempotent
			c.Idempotent, c.Pipelines, c.Passers = 0, 0, 0
		}, assign("idempotent=0 pipelines=0 passers=0")},
	}, {
		reason:   "the client of a latency check retries batches, so its producer id must not expire",
		applies:  func(c *Config) bool { return c.Search.Condition > 0 && c.Cleanup.ProducerExpiryMillis > 0 },
		remedies: []remedy{assign("condition=0"), assign("producer_expiry_ms=0")},
	}, {
		reason: "the bounds of a latency check assume the default timeouts",
		applies: func(c *Config) bool {
			timed := *c
			timed.useDefaultTimeouts()
			return c.Search.Condition > 0 && timed != *c
		},
		remedies: []remedy{assign("condition=0"), (*Config).useDefaultTimeouts},
	}, {
		reason:   "faults in stages need shorter timeouts than a latency check",
		applies:  func(c *Config) bool { return c.Search.StageMillis > 0 && c.Search.Condition > 0 },
		remedies: []remedy{assign("condition=0"), assign("stage_ms=0")},
	}, {
		reason: "the timeouts must let the cluster adapt within a stage",
		applies: func(c *Config) bool {
			timed := *c
			timed.useStageTimeouts()
			return c.Search.StageMillis > 0 && timed != *c
		},
		remedies: []remedy{(*Config).useStageTimeouts, assign("stage_ms=0")},
	}, {
		reason:  "at the base feature level, a read without a lease waits for a heartbeat, which the request timeout must allow for",
		applies: func(c *Config) bool { return c.PatienceMillis < c.minPatienceMillis() },
		remedies: []remedy{
			func(c *Config) { c.PatienceMillis = c.minPatienceMillis() }, assign("lease_ms=0"), assign("upgrade=0"),
		},
	}, {
		reason:   "demotion is not available at the base feature level",
		applies:  func(c *Config) bool { return c.Degradation.DemotionMillis > 0 && c.Cleanup.Upgrade != 0 },
		remedies: []remedy{assign("demotion_ms=0"), assign("upgrade=0")},
	}, {
		reason: "principals need a cluster that supports ACLs from its start, and denies by default", invalid: true,
		applies: func(c *Config) bool { return c.Clients.Principals > 0 && !c.UsesPrincipals() },
		remedies: []remedy{
			assign("principals=0"), assign("upgrade=0 allow_if_no_acl=0"),
		},
	}, {
		reason: "the quota of all clients needs principals", invalid: true,
		applies:  func(c *Config) bool { return c.Clients.QuotaBytesPerSecond > 0 && c.Clients.Principals == 0 },
		remedies: []remedy{assign("client_quota_bytes_per_s=0"), assign("principals=1"), assign("principals=1 upgrade=0 allow_if_no_acl=0")},
	}, {
		reason:   "with limited request memory, abandoned requests must expire soon",
		applies:  func(c *Config) bool { return c.Admission.MemoryBytes > 0 && c.Admission.FrameMillis == 0 },
		remedies: []remedy{assign("frame_ms=2000"), assign("request_memory_bytes=0")},
	}, {
		reason:   "with low_space, the writes in flight must not reach the disk reserve",
		applies:  func(c *Config) bool { return c.Cleanup.LowSpace > 0 && c.Cleanup.ReserveBytes < lowSpaceReserveBytes },
		remedies: []remedy{assign("low_space=0"), func(c *Config) { c.Cleanup.ReserveBytes = lowSpaceReserveBytes }},
	}, {
		reason:   "only a group with group.protocol=consumer subscribes to further topics",
		applies:  func(c *Config) bool { return c.MemberTopics > 0 && c.MemberKind != 1 },
		remedies: []remedy{assign("member_topics=0"), assign("member_kind=1")},
	}, {
		reason: "unclean elections and voter changes need more than one node", invalid: true,
		applies:  func(c *Config) bool { return c.Nodes == 1 && (c.Lax > 0 && c.Lax != laxOSFlush || c.Hasty > 0) },
		remedies: []remedy{assign("hasty=0"), assign("lax=0"), assign("lax=0 hasty=0")},
	}, {
		reason: "a shorter pawl.recovery.wait.ms lets the cluster go on from altered files", ifChosen: "recovery_wait_ms",
		applies:  func(c *Config) bool { return c.Timing.RecoveryWaitMillis > 0 && c.AltersFiles() },
		remedies: []remedy{withoutFaults(Fault.AltersFiles)},
	}, {
		reason: "flush.ms applies only with pawl.flush=os", ifChosen: "flush_ms", invalid: true,
		applies: func(c *Config) bool { return c.Cleanup.FlushMillis > 0 && !c.hasUnsyncedTopic() },
	}, {
		reason: "flush.messages applies only with pawl.flush=os", ifChosen: "flush_messages", invalid: true,
		applies: func(c *Config) bool { return c.Cleanup.FlushMessages > 0 && !c.hasUnsyncedTopic() },
	}, {
		reason: "an idempotent producer needs acks=all", invalid: true,
		applies:  func(c *Config) bool { return c.Load.Idempotent > 0 && c.Acks != -1 },
		remedies: []remedy{assign("load_idempotent=0")},
	}, {
		reason: "an idempotent producer needs acks=all", ifChosen: "acks", invalid: true,
		applies:  func(c *Config) bool { return !c.Measured() && c.Acks != -1 && c.Producers == 0 },
		remedies: []remedy{assign("producers=1")},
	}, {
		reason: "partition.assignment.strategy belongs to group.protocol=classic", ifChosen: "load_cooperative", invalid: true,
		applies: func(c *Config) bool { return c.Load.Cooperative > 0 && c.MemberKind == 1 },
	},
}

// avoidExclusions changes settings that the user has not chosen until no exclusion applies. b.chosen maps each
// chosen setting to the flag or word with which the user chose it.
func (b *builder) avoidExclusions() error {
	// One remedy may bring about another exclusion. No configuration is visited twice, so this ends.
	visited := []Config{b.Config}
	for {
		i := slices.IndexFunc(exclusions, func(e exclusion) bool {
			return (e.ifChosen == "" || b.chosen[e.ifChosen] != "") && e.applies(&b.Config)
		})
		if i < 0 {
			return nil
		}
		if err := b.avoid(exclusions[i], visited); err != nil {
			return err
		}
		visited = append(visited, b.Config)
	}
}

// avoid applies the first remedy that ends an exclusion, changes no setting that the user has chosen, keeps the
// required workloads running, and leads to no visited configuration. If there is none, the error names the
// choices that are in the way.
func (b *builder) avoid(e exclusion, visited []Config) error {
	var obstacles []string // the choices that rule out a remedy
	for _, apply := range e.remedies {
		next := b.Config
		apply(&next)
		changed := next.DifferingSettings(b.Config)
		var inTheWay []string
		for _, name := range b.chosenAmong(changed) {
			inTheWay = append(inTheWay, b.chosen[name])
		}
		for _, w := range b.required {
			if !w.runs(&next) {
				inTheWay = append(inTheWay, "the workload "+w.name)
			}
		}
		if len(inTheWay) == 0 && !e.applies(&next) && !slices.Contains(visited, next) {
			b.Config = next
			b.adjustments = append(b.adjustments, next.words(changed)+": "+e.reason)
			return nil
		}
		obstacles = append(obstacles, inTheWay...)
	}
	if e.ifChosen != "" {
		obstacles = append(obstacles, b.chosen[e.ifChosen])
	}
	slices.Sort(obstacles)
	choices := strings.Join(slices.Compact(obstacles), ", ")
	if e.invalid {
		return fmt.Errorf("%w: %s: %s", ErrConfig, choices, e.reason)
	}
	return fmt.Errorf("%w: %s: the checkers cannot judge this run, because %s; --verbatim runs it anyway", ErrConfig, choices, e.reason)
}

// chosenAmong returns those of the named settings that the user has chosen.
func (b *builder) chosenAmong(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return b.chosen[name] == "" })
}

// words formats the named settings.
func (c *Config) words(names []string) string {
	var words []string
	for _, f := range c.fields() {
		if slices.Contains(names, f.name) {
			words = append(words, fmt.Sprintf("%s=%d", f.name, *f.value))
		}
	}
	return strings.Join(words, " ")
}
