package group

import (
	"strconv"
	"strings"
	"time"
)

// stickyAssignor is the name of the only task assignor.
const stickyAssignor = "sticky"

// setting returns the group's own value of an integer setting, or else the broker's.
func (g *streamsGroup) setting(name string) int64 {
	s := g.shard
	if value, ok := s.image.GroupOverride(g.id, name, s.cfg.Broker); ok {
		return value
	}
	return s.cfg.Broker.Int("group." + name)
}

func (g *streamsGroup) durationSetting(name string) time.Duration {
	return time.Duration(g.setting(name)) * time.Millisecond
}

// rackAwareTags returns the keys of the client tags over which the copies of a task are spread.
func (g *streamsGroup) rackAwareTags() []string {
	const name = "streams.rack.aware.assignment.tags"
	list := g.shard.cfg.Broker.Text("group." + name)
	for _, c := range g.shard.image.GroupConfigs(g.id) {
		if c.Name == name {
			list = c.Value
		}
	}
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

// assignmentConfigs returns the settings that the assignor uses, as Kafka records them.
func (g *streamsGroup) assignmentConfigs() []keyValue {
	configs := []keyValue{{"num.standby.replicas", strconv.FormatInt(g.setting("streams.num.standby.replicas"), 10)}}
	if tags := g.rackAwareTags(); len(tags) > 0 {
		configs = append(configs, keyValue{"rack.aware.assignment.tags", strings.Join(tags, ",")})
	}
	return configs
}
