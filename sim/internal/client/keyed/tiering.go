package keyed

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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

// DrawTieringConfigs returns the settings that tier a topic. They are valid with its other settings, in configs.
func DrawTieringConfigs(rng *rand.Rand, configs map[string]string) map[string]string {
	drawn := map[string]string{"remote.storage.enable": "true", "remote.log.copy.disable": "false"}
	draw := func(unit string, locals, lags []int64) {
		total, err := strconv.ParseInt(configs["retention."+unit], 10, 64)
		local, lag := locals[rng.IntN(len(locals))], lags[rng.IntN(len(lags))]
		if err == nil && total >= 0 && local > total {
			local = -2
		}
		drawn["local.retention."+unit] = fmt.Sprint(local)
		drawn["remote.copy.lag."+unit] = fmt.Sprint(min(lag, max(local, 0)))
	}
	draw("ms", []int64{-2, 0, 50, 400, 2000}, []int64{0, 0, 0, -1, 300})
	draw("bytes", []int64{-2, -2, -2, 0, 1000, 6000}, []int64{-1, -1, 500})
	return drawn
}

// DrawTieringChange returns new settings for a topic, which mostly enable tiering, and otherwise suspend or disable it.
// Disabling is confirmed only if mayExpire is set.
func DrawTieringChange(rng *rand.Rand, mayExpire bool) map[string]string {
	configs := DrawTieringConfigs(rng, nil)
	switch rng.IntN(8) {
	case 0:
		maps.Copy(configs, map[string]string{
			"remote.log.copy.disable": "true", "local.retention.ms": "-2", "local.retention.bytes": "-2", "remote.copy.lag.ms": "0", "remote.copy.lag.bytes": "-1",
		})
	case 1, 2:
		return map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": fmt.Sprint(mayExpire)}
	}
	return configs
}

// SkipUploadedSetting lets new replicas skip the uploaded records.
const SkipUploadedSetting = "follower.fetch.last.tiered.offset.enable"

// MaxManifestObjects is the highest value of pawl.remote.manifest.objects in TieringBrokerSettings.
const MaxManifestObjects = 3

// TieringBrokerSettings are changed for all brokers, to values under which the bounds of delays hold.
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
func (w *Workload) StartTieringAdmin(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration, topics []TieredTopic, onBrokerSetting func(string)) *Client {
	return w.startClient(cluster, turns, maxPause, func(c *Client) {
		if c.rng.IntN(5) > 0 {
			target := topics[c.rng.IntN(len(topics))]
			configs := DrawTieringChange(c.rng, target.MayExpire)
			c.send(fmt.Sprintf("set %v on %s", configs, target.Name), alterConfigsRequest(kmsg.ConfigResourceTypeTopic, target.Name, configs), ignoreResponse)
			return
		}
		s := TieringBrokerSettings[c.rng.IntN(len(TieringBrokerSettings))]
		configs := map[string]string{s.Name: s.Values[c.rng.IntN(len(s.Values))]}
		onBrokerSetting(s.Name)
		c.send(fmt.Sprintf("set %v on all brokers", configs), alterConfigsRequest(kmsg.ConfigResourceTypeBroker, "", configs), ignoreResponse)
	})
}

// TierWatcher checks the boundaries of a partition's tiers. The replication checker implements it.
type TierWatcher interface {
	ListedStart(p history.Partition, local bool, offset, atLeast record.Offset)
	ListedUploadedEnd(p history.Partition, end record.Offset)
}

// StartTierLister starts a client that lists the boundaries of the topics' tiers.
func (w *Workload) StartTierLister(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration, topics []TieredTopic, watcher TierWatcher) *Client {
	targets := []record.Timestamp{kafka.EarliestTimestamp, kafka.EarliestLocalTimestamp, kafka.LatestTieredTimestamp, kafka.EarliestPendingTimestamp}
	return w.startClient(cluster, turns, maxPause, func(c *Client) {
		t := topics[c.rng.IntN(len(topics))]
		p := history.Partition{Topic: t.Name, Index: c.rng.Int32N(t.Partitions)}
		target := targets[c.rng.IntN(len(targets))]
		knownStart := c.Watcher.Begins(p)
		c.sendToLeader("list the tiers of", p, kafka.ListOffsetsRequest(p, target, -1), func(resp kmsg.Response) {
			got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			switch offset := record.Offset(got.Offset); {
			case got.ErrorCode != 0:
			case target == kafka.EarliestTimestamp || target == kafka.EarliestLocalTimestamp:
				watcher.ListedStart(p, target == kafka.EarliestLocalTimestamp, offset, knownStart)
			case offset == -1: // nothing is uploaded
			case target == kafka.LatestTieredTimestamp:
				watcher.ListedUploadedEnd(p, offset+1)
			default:
				watcher.ListedUploadedEnd(p, offset)
			}
		})
	})
}
