package cli

// This file has the dry runs of DeleteTopics and DeleteRecords. Neither request can validate only, and an older broker
// would ignore a tagged field that asks for it.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
)

func (tc topicCommands) previewDeletion(ctx context.Context, client *kgo.Client, name string) ([]string, error) {
	topic, err := lookupTopic(kadm.WithAuthorizedOps(ctx), tc.conn.Admin(client), name)
	if err != nil {
		return nil, err
	}
	if allowed := topic.AuthorizedOperations; len(allowed) > 0 && !slices.Contains(allowed, kadm.OpDelete) {
		return nil, kerr.TopicAuthorizationFailed
	}
	settings, settingsErr := authorizerSettings(ctx, client)
	if strings.EqualFold(settings["delete.topic.enable"], "false") {
		return nil, kerr.TopicDeletionDisabled
	}
	millis, _ := strconv.ParseInt(strings.TrimSpace(settings[metadata.TrashRetentionConfig]), 10, 64)
	trash := impact.Trash(millis)
	switch listing, err := tc.conn.requestTrash(ctx, client, wire.TrashRequest{Action: wire.TrashList}); {
	case listing.Off != "" || metadata.IsInternal(name):
		trash = impact.NoTrash
	case err != nil || settingsErr != nil:
		trash = impact.UnknownTrash
	}
	return tc.console.printEffects(impact.DeleteTopic(name, trash)), nil
}

// previewTrim fails as deleteRecords would, or returns the current log start offsets.
func previewTrim(
	ctx context.Context, admin *kadm.Client, topic string, before map[int32]int64,
) (map[int32]int64, error) {
	// No record is before offset 0, but the leader checks the permission and the topic's policy.
	zeros := map[int32]int64{}
	for p := range before {
		zeros[p] = 0
	}
	starts, err := deleteRecords(ctx, admin, topic, zeros)
	if err != nil {
		return nil, err
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	for p, offset := range before {
		end, ok := ends.Lookup(topic, p)
		if !ok || end.Err != nil {
			return nil, cmp.Or(end.Err, err, errLacksPartition)
		}
		if offset > end.Offset {
			return nil, WithMessage(kerr.OffsetOutOfRange, fmt.Sprintf("partition %d ends at offset %d", p, end.Offset))
		}
	}
	return starts, nil
}
