package cli

// This file has the dry runs of DeleteTopics and DeleteRecords. Neither request can validate only, and an older broker
// would ignore a tagged field that asks for it.

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/internal/impact"
)

func (a *App) previewDeletion(ctx context.Context, client *kgo.Client, name string) ([]string, error) {
	topic, err := lookupTopic(kadm.WithAuthorizedOps(ctx), a.Admin(client), name)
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
	switch listing, err := a.requestTrash(ctx, client, wire.TrashRequest{Action: wire.TrashList}); {
	case listing.Off != "" || metadata.IsInternal(name):
		trash = impact.NoTrash
	case err != nil || settingsErr != nil:
		trash = impact.UnknownTrash
	}
	return a.printEffects(impact.DeleteTopic(name, trash)), nil
}

func (a *App) previewTrim(ctx context.Context, admin *kadm.Client, topic string, partition int32, before int64) error {
	// No record is before offset 0, but the leader checks the permission and the topic's policy.
	start, err := deleteRecords(ctx, admin, topic, partition, 0)
	if err != nil {
		return err
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	end, ok := ends.Lookup(topic, partition)
	if !ok || end.Err != nil {
		return cmp.Or(end.Err, err, errLacksPartition)
	}
	if before > end.Offset {
		return WithMessage(kerr.OffsetOutOfRange, fmt.Sprintf("partition %d ends at offset %d", partition, end.Offset))
	}
	result := trimResult{Topic: topic, Partition: partition, Start: max(start, before)}
	result.Outcome = approval.Outcome{DryRun: true, Effects: a.printEffects(impact.Trim(topic, partition, before))}
	return a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "topic %s partition %d would begin at offset %d, and now begins at %d\n",
			topic, partition, result.Start, start)
	})
}
