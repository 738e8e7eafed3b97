package cli

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
)

// fetchOnce sends one Fetch to the leader of a partition. It returns the records from offset on, and the offset
// at which to continue. Unlike a consumer, it shows that offsets without records have been passed.
func fetchOnce(ctx context.Context, client *kgo.Client, route kclient.Route, offset int64, maxBytes int32, isolation kclient.Isolation) (records []*kgo.Record, next int64, err error) {
	data, err := franz.New(ctx, client).Fetch(route, offset, kclient.FetchOptions{MaxBytes: maxBytes, MaxWait: kclient.RemoteWait, Isolation: isolation})
	if err != nil {
		return nil, offset, err
	}
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: route.Topic, Partition: route.Partition}
	if isolation == kclient.ReadCommitted {
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	fetched, next := kgo.ProcessFetchPartition(opts, data, kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
}
