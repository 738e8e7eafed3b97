package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/internal/advice"
)

// requireShareOrUnused returns an error unless g is a share group, or the cluster could create one with its id.
func requireShareOrUnused(ctx context.Context, client *kgo.Client, g *kclient.Group) error {
	if g.Type == kclient.Share {
		return nil
	}
	if g.State != kclient.Dead {
		return fmt.Errorf("group %s: its type is %s, not share: choose another name", g.ID, g.Type)
	}
	asShare := &kclient.Group{ID: g.ID, Type: kclient.Share, Coordinator: g.Coordinator}
	franz.New(ctx, client).Describe(asShare)
	err := asShare.Err
	switch {
	case IsUnsupported(err):
		return errors.New("share groups are not enabled: upgrade every node, and run pawl cluster upgrade")
	case errors.Is(err, kerr.GroupIDNotFound):
		return nil
	}
	return err
}

// alterShareOffsets sets the start offsets of a share group without members. It creates the group if necessary.
func alterShareOffsets(ctx context.Context, admin *kadm.Client, group string, offsets kadm.Offsets) error {
	results, err := admin.AlterShareGroupOffsets(ctx, group, offsets)
	return explainBusyShareGroup(cmp.Or(err, results.Error()), group)
}

// explainBusyShareGroup explains NON_EMPTY_GROUP for a share group that has just been seen without members.
func explainBusyShareGroup(err error, group string) error {
	if !errors.Is(err, kerr.NonEmptyGroup) {
		return err
	}
	return advice.Errorf("it has dead letters that are not written yet, or a new member: see pawl cluster health, and try again; "+
		"to discard the dead letters, run: `pawl group config %s --set %s=`", group, deadLetterTopicSetting)
}

func (d *describedGroup) writeSharePartitions(w io.Writer) {
	Row(w, "TOPIC", "PARTITION", "START", "END", "LAG", "MEMBERS")
	for _, c := range d.Partitions {
		Row(w, c.Topic, c.Partition, c.Committed, c.End, c.Lag, len(c.Members))
	}
}
