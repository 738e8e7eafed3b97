package impact

import (
	"cmp"
	"strings"
	"testing"
)

func TestEffects(t *testing.T) {
	partition := func(replicas, inSync, minISR int) Partition {
		return Partition{Topic: "orders", Replicas: replicas, InSync: inSync, MinISR: minISR, Racks: replicas}
	}
	configure := func(name, from, to string, trash Trash) []Effect {
		with := func(value string) Settings {
			return func(n string) string {
				return cmp.Or(map[string]string{name: value}[n], map[string]string{"cleanup.policy": "delete"}[n])
			}
		}
		return Configure("orders", with(from), with(to), trash)
	}
	for i, c := range []struct {
		effects []Effect
		want    string // the kinds, with a question mark if temporary
	}{
		{StopReplica(partition(3, 3, 2)), ""},
		{StopReplica(partition(3, 2, 2)), "unwritable?"},
		{StopReplica(partition(3, 3, 3)), "unwritable"},
		{StopReplica(partition(2, 2, 3)), "unwritable"},
		{StopReplica(partition(2, 1, 1)), "unreadable?,unwritable?"},
		{StopReplica(partition(1, 1, 2)), "unreadable,unwritable"},
		{StopReplica(partition(1, 2, 2)), ""}, // a new replica has caught up
		{RaiseMinISR(partition(3, 3, 2), 4), ""},
		{RaiseMinISR(partition(3, 2, 2), 3), "unwritable?"},
		{StopVoter(3, 2), ""},
		{StopVoter(3, 1), "unwritable?"},
		{StopVoter(1, 0), "unwritable"},
		{Reassign(partition(3, 3, 2), 3, 3), ""},
		{Reassign(partition(3, 3, 2), 2, 2), "less durable"},
		{Reassign(partition(3, 3, 2), 3, 2), "less durable"},
		{RemoveReplica(partition(3, 2, 2), 1, false), "less durable"},
		{RemoveReplica(partition(3, 0, 2), 1, true), "unreadable"},
		{RemoveVoter(1), "less durable"},
		{DeleteTopic("orders", 1000), "unreadable"},
		{DeleteTopic("orders", NoTrash), "unreadable,irreversible"},
		{DeleteTopic("orders", UnknownTrash), "unreadable,irreversible"},
		{ChangeOffsetsRetention(5, 5), ""},
		{ChangeOffsetsRetention(5, -1), ""},
		{ChangeOffsetsRetention(5, 4), "irreversible"},
		{ChangeOffsetsRetention(-1, 5), "irreversible"},
		{ChangeTrash(0, 1000), ""},
		{ChangeTrash(1000, 0), "less durable"},
		{configure("retention.ms", "5", "-1", NoTrash), ""},
		{configure("retention.ms", "-1", "5", NoTrash), "unreadable,irreversible"},
		{configure("retention.ms", Unknown, "5", 1000), "unreadable"},
		{configure("delete.retention.ms", "9", "5", NoTrash), ""},
		{configure("cleanup.policy", "delete", "compact", 1000), "unreadable,irreversible"},
		{configure("remote.storage.enable", "TRUE", "false", 1000), "unreadable,irreversible"},
		{configure("min.insync.replicas", "2", "1", NoTrash), "less durable"},
	} {
		var kinds []string
		for _, e := range c.effects {
			kinds = append(kinds, string(e.Kind)+map[bool]string{true: "?"}[e.Temporary])
			words := 0
			for _, k := range []Kind{Unreadable, Unwritable, LessDurable, Irreversible} {
				words += strings.Count(e.String(), string(k))
			}
			if words != 1 || !strings.Contains(e.String(), e.Subject) {
				t.Errorf("case %d: %q must have its subject and the word of one kind", i, e)
			}
		}
		if got := strings.Join(kinds, ","); got != c.want {
			t.Errorf("case %d: %q, want %s", i, c.effects, c.want)
		}
	}
}
