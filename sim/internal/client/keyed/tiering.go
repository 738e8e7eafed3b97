package keyed

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/storage/record"
)

// TieredTopic is a topic, of any workload, that is tiered or may become so.
type TieredTopic struct {
	Name       string
	Partitions int32
	// MayExpire says that the topic's checks allow for the loss of old records, so that tiering may be disabled.
	MayExpire bool
}

// sameAsTotal is the value of local.retention.ms or local.retention.bytes that stands for the topic's total retention.
const sameAsTotal = -2

// DrawTieringConfigs returns random settings that enable tiered storage for a topic, whose other settings are in
// configs. The brokers require copy lag <= local retention <= total retention, both in ms and in bytes:
//
//	setting            limits                             special value
//	remote.copy.lag.*  the delay of a segment's upload    -1: the same as the local retention
//	local.retention.*  what stays on the brokers' disks   -2: the same as the total retention (sameAsTotal)
//	retention.*        what stays in either tier          -1: unlimited
func DrawTieringConfigs(rng *rand.Rand, configs map[string]string) map[string]string {
	drawn := map[string]string{"remote.storage.enable": "true", "remote.log.copy.disable": "false"}
	draw := func(unit string, localRetentions, copyLags []int64) {
		total, err := strconv.ParseInt(configs["retention."+unit], 10, 64)
		totalIsLimited := err == nil && total >= 0
		local := localRetentions[rng.IntN(len(localRetentions))]
		lag := copyLags[rng.IntN(len(copyLags))]
		if totalIsLimited && local > total {
			local = sameAsTotal
		}
		drawn["local.retention."+unit] = fmt.Sprint(local)
		// Cap the lag at the local retention, or at 0 if that is sameAsTotal. A lag of -1 stays as it is.
		drawn["remote.copy.lag."+unit] = fmt.Sprint(min(lag, max(local, 0)))
	}
	draw("ms", []int64{sameAsTotal, 0, 50, 400, 2000}, []int64{0, 0, 0, -1, 300})
	draw("bytes", []int64{sameAsTotal, sameAsTotal, sameAsTotal, 0, 1000, 6000}, []int64{-1, -1, 500})
	return drawn
}

// DrawTieringChange returns a random change of a topic's settings. Five in eight enable tiering with new limits, one
// suspends uploads, and two try to disable tiering. mayExpire says that the topic may lose its old records.
func DrawTieringChange(rng *rand.Rand, mayExpire bool) map[string]string {
	configs := DrawTieringConfigs(rng, nil)
	switch rng.IntN(8) {
	case 0:
		// Suspend uploads. The brokers then require the local retention to equal the total retention.
		maps.Copy(configs, map[string]string{
			"remote.log.copy.disable": "true",
			"local.retention.ms":      "-2",
			"local.retention.bytes":   "-2",
			"remote.copy.lag.ms":      "0",
			"remote.copy.lag.bytes":   "-1",
		})
	case 1, 2:
		// Disabling deletes the uploaded records, which remote.log.delete.on.disable=true must confirm. Without
		// mayExpire the change lacks that confirmation, so the brokers reject it if the topic is tiered.
		return map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": fmt.Sprint(mayExpire)}
	}
	return configs
}

// SkipUploadedSetting lets new replicas skip the uploaded records.
const SkipUploadedSetting = "follower.fetch.last.tiered.offset.enable"

// MaxManifestObjects is the highest value of pawl.remote.manifest.objects in TieringBrokerSettings.
const MaxManifestObjects = 3

// TieringBrokerSettings lists the settings that StartTieringAdmin changes for all brokers. No value slows tiering
// beyond the time limits that the run checks.
var TieringBrokerSettings = []struct {
	Name   string
	Values []string
}{
	{SkipUploadedSetting, []string{"true", "false"}},
	{"log.local.retention.bytes", []string{"-2", "0"}},
	{"log.local.retention.ms", []string{"-2", "0"}},
	{"log.remote.copy.lag.bytes", []string{"-1", "0"}},
	{"log.remote.copy.lag.ms", []string{"-1", "0"}},
	{"pawl.remote.cache.bytes", []string{"20000000", "100000000"}},
	{"pawl.remote.chunk.bytes", []string{"500", "100000"}},
	{"pawl.remote.manifest.objects", []string{"2", strconv.Itoa(MaxManifestObjects)}},
	{"pawl.remote.object.bytes", []string{"1000", "100000"}},
	{"pawl.remote.prefetch.bytes", []string{"0", "3000"}},
	{"pawl.remote.sweep.interval.ms", []string{"500", "6000"}},
	{"remote.list.offsets.request.timeout.ms", []string{"300", "2000"}},
	{"remote.log.index.file.cache.total.size.bytes", []string{"1", "10000000"}},
	{"remote.log.manager.copier.thread.pool.size", []string{"5", "10"}},
	{"remote.log.manager.copy.max.bytes.per.second", []string{"1000000", unlimited}},
	{"remote.log.manager.expiration.thread.pool.size", []string{"5", "10"}},
	{"remote.log.manager.fetch.max.bytes.per.second", []string{"100000000", unlimited}},
	{"remote.log.reader.threads", []string{"5", "10"}},
}

// StartTieringAdmin starts a client that changes the tiering of topics, and sometimes a setting of the brokers, whose
// name it first passes to onBrokerSetting. The brokers reject the changes that conflict with a topic's other settings, or
// with the feature level.
func (w *Workload) StartTieringAdmin(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration,
	topics []TieredTopic, onBrokerSetting func(string)) *Client {
	return w.startClient(cluster, turns, maxPause, func(c *Client) {
		if c.Rand.IntN(5) > 0 {
			target := topics[c.Rand.IntN(len(topics))]
			configs := DrawTieringChange(c.Rand, target.MayExpire)
			req := kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeTopic, target.Name, configs)
			c.Attempt(fmt.Sprintf("set %v on %s", configs, target.Name), req)
			return
		}
		s := TieringBrokerSettings[c.Rand.IntN(len(TieringBrokerSettings))]
		configs := map[string]string{s.Name: s.Values[c.Rand.IntN(len(s.Values))]}
		onBrokerSetting(s.Name)
		c.Attempt(fmt.Sprintf("set %v on all brokers", configs), kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeBroker, "", configs))
	})
}

// TierWatcher checks the boundaries of a partition's tiers. The replication checker implements it.
type TierWatcher interface {
	// ListedStart reports a listed log start offset, or the local one. atLeast is the log start offset that clients had
	// seen before the request.
	ListedStart(p history.Partition, local bool, offset, atLeast record.Offset)
	// ListedUploadedEnd reports the offset after the last uploaded record.
	ListedUploadedEnd(p history.Partition, end record.Offset)
}

// StartTierLister starts a client that uses ListOffsets to find where the topics' local and remote records begin and end.
func (w *Workload) StartTierLister(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration,
	topics []TieredTopic, watcher TierWatcher) *Client {
	targets := []record.Timestamp{
		kafka.EarliestTimestamp,
		kafka.EarliestLocalTimestamp,
		kafka.LatestTieredTimestamp,
		kafka.EarliestPendingTimestamp,
	}
	return w.startClient(cluster, turns, maxPause, func(c *Client) {
		t := topics[c.Rand.IntN(len(topics))]
		p := history.Partition{Topic: t.Name, Index: c.Rand.Int32N(t.Partitions)}
		target := targets[c.Rand.IntN(len(targets))]
		knownStart := c.Watcher.Begins(p) // the highest log start offset that any client has seen
		c.Describe("list the tiers of " + p.String())
		switch offset, _, err := c.ListOffset(p, target, kclient.ReadUncommitted); {
		case err != nil:
		case target == kafka.EarliestTimestamp || target == kafka.EarliestLocalTimestamp:
			watcher.ListedStart(p, target == kafka.EarliestLocalTimestamp, offset, knownStart)
		case offset == -1: // nothing is uploaded
		case target == kafka.LatestTieredTimestamp: // the last uploaded offset
			watcher.ListedUploadedEnd(p, offset+1)
		default: // EarliestPendingTimestamp: the first offset that is not uploaded
			watcher.ListedUploadedEnd(p, offset)
		}
	})
}
