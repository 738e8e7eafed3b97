package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// warnOfRetention warns if a topic's retention has already passed for a record's explicit timestamp. The records are
// produced, so a failure to read the settings is ignored.
func (a *App) warnOfRetention(ctx context.Context, client *kgo.Client, topic string, oldest time.Time) {
	if oldest.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	settings, _ := topicSettings(ctx, client, topic)
	millis, err := strconv.ParseInt(settings["retention.ms"], 10, 64)
	expires := strings.Contains(settings["cleanup.policy"], "delete") && settings["message.timestamp.type"] != "LogAppendTime"
	if err == nil && expires && millis >= 0 && time.Since(oldest).Milliseconds() > millis {
		fmt.Fprintf(a.Err, "warning: %s may delete records as old as %s at once; to keep them, produce them again after you run: "+
			"pawl topic config %s --set retention.ms=-1\n",
			a.withUnits("retention.ms="+settings["retention.ms"]), oldest.UTC().Format(time.RFC3339), topic)
	}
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
