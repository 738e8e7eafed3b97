package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/advice"
)

// checkRetention returns an error if the topic's retention has already passed for a record's explicit timestamp.
// The timestamp -1 stands for none, and such a record expires by the time of its append.
func (p *producer) checkRetention(ctx context.Context, timestamp time.Time) (err error) {
	if timestamp.IsZero() {
		return nil
	}
	if p.settings == nil {
		if p.settings, err = p.loadSettings(ctx); err != nil {
			return fmt.Errorf("reading the retention of topic %s: %w", p.result.Topic, err)
		}
	}
	millis, err := strconv.ParseInt(p.settings["retention.ms"], 10, 64)
	expires := strings.Contains(p.settings["cleanup.policy"], "delete") && p.settings["message.timestamp.type"] != "LogAppendTime"
	if err != nil || !expires || millis < 0 || timestamp.UnixMilli() == -1 || time.Since(timestamp).Milliseconds() <= millis {
		return nil
	}
	return advice.Errorf("the timestamp %s is older than %s, so the topic would delete the record at once; to keep such records, first run: "+
		"`pawl topic config %s --set retention.ms=-1`",
		timestamp.UTC().Format(time.RFC3339), p.console.withUnits("retention.ms="+p.settings["retention.ms"]), p.result.Topic)
}

// warnOfTimestamps says if the topic has replaced explicit timestamps, or if they were produced without checkRetention's protection.
func (p *producer) warnOfTimestamps() {
	if p.hasTimestamps && p.settings["message.timestamp.type"] == "LogAppendTime" {
		fmt.Fprintf(p.console.Err, "warning: the records have lost their timestamps, because topic %s has message.timestamp.type=LogAppendTime\n", p.result.Topic)
	}
	if p.hasTimestamps && len(p.settings) == 0 {
		fmt.Fprintf(p.console.Err, "warning: the records keep their timestamps, and topic %s deletes those that are older than its retention; "+
			"checking that needs DESCRIBE_CONFIGS on the topic\n", p.result.Topic)
	}
}

// loadSettings has the topic auto-created, as the first record would, and returns its settings. They are empty if the
// topic does not exist, or the user may not read them.
func (p *producer) loadSettings(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, p.conn.timeout.Duration)
	defer cancel()
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &p.result.Topic}}, AllowAutoTopicCreation: true}
	err := retryFailover(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.admin)
		if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == kerr.LeaderNotAvailable.Code {
			return kerr.LeaderNotAvailable
		}
		return err
	})
	if err != nil || !mayDescribeConfigs(ctx, p.admin, p.result.Topic) {
		return map[string]string{}, err
	}
	return topicSettings(ctx, p.admin, p.result.Topic)
}

// topicSettings returns the effective settings of a topic.
func topicSettings(ctx context.Context, client *kgo.Client, topic string) (map[string]string, error) {
	resources, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	settings := map[string]string{}
	for _, r := range resources {
		err = cmp.Or(err, r.Err)
		for _, c := range r.Configs {
			settings[c.Key] = c.MaybeValue()
		}
	}
	return settings, err
}
