package clusterfile

import (
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
)

// planTrash plans the change of the trash's period apart from the other settings. A longer period comes before all
// other steps, and the returned step, which shortens it, after the deletions. So the longer one applies to the whole plan.
func (p *plan) planTrash() (shorten step) {
	const name = metadata.TrashRetentionConfig
	have, want := only(p.have.settings, name), only(p.want.settings, name)
	if p.want.settings == nil {
		want = have
	}
	s, after := p.settingsStep(kmsg.ConfigResourceTypeBroker, "", "cluster", have, want)
	from, to := p.have.trashPeriod(have), p.have.trashPeriod(after)
	p.trash = max(from, to)
	if from > impact.NoTrash && p.listTrash().Off != "" { // the feature level is too low, or the trash is hidden
		p.trash = impact.UnknownTrash
	}
	if to < from {
		p.addEffects(impact.ChangeTrash(from, to))
		return s
	}
	p.add(s)
	return step{}
}

// only returns the one setting of that name, and allBut the others.
func only(all settings, name string) settings {
	if s, ok := all[name]; ok {
		return settings{name: s}
	}
	return nil
}

func allBut(all settings, name string) settings {
	rest := settings{}
	maps.Copy(rest, all)
	delete(rest, name)
	return rest
}

// trashPeriod returns the shortest period that a broker has with these cluster-wide settings.
func (s *snapshot) trashPeriod(cluster settings) impact.Trash {
	period := impact.UnknownTrash
	for i, broker := range s.brokers {
		text := "0"
		for _, synonym := range broker[metadata.TrashRetentionConfig].ConfigSynonyms {
			if synonym.Source == kmsg.ConfigSourceStaticBrokerConfig && synonym.Value != nil {
				text = *synonym.Value
			}
		}
		if clusterWide, ok := cluster[metadata.TrashRetentionConfig]; ok {
			text = clusterWide.value
		}
		if millis, _ := strconv.ParseInt(canonical(metadata.LongConfig, text), 10, 64); i == 0 || impact.Trash(millis) < period {
			period = impact.Trash(millis)
		}
	}
	return period
}

const unreadableTrash = "the trash cannot be read"

// listTrash returns the trash. If it cannot be read, it counts as off and empty.
func (p *plan) listTrash() wire.TrashListing {
	req := wire.TrashRequest{Action: wire.TrashList}.Request()
	req.TimeoutMillis = p.cluster.timeoutMillis
	if resp, err := send[*kmsg.AlterPartitionAssignmentsResponse](p.cluster, req); err == nil {
		if listing, ok := wire.TrashListingOf(resp); ok {
			return listing
		}
	}
	return wire.TrashListing{Off: unreadableTrash}
}

// warnOfTrashedTopics names the new topics that are in the trash, since reverting a file does not undo a deletion.
func (p *plan) warnOfTrashedTopics() {
	var notes []impact.Effect
	for _, t := range p.listTrash().Topics {
		if has(p.want.topics, t.Topic) && !has(p.have.topics, t.Topic) {
			notes = append(notes, impact.Note(t.Topic, "topic %s is in the trash, and apply creates an empty one: "+
				"to get its records back, first run `pawl topic undelete %s`", t.Topic, t.TrashName))
		}
	}
	p.warnings = append(p.warnings, impact.Summary(notes)...)
}
