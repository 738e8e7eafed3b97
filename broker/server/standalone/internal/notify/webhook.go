package notify

import (
	"fmt"
	"log/slog"
	"net/url"
	"strings"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

type webhookBody struct {
	Version int                   `json:"version"`
	Cluster string                `json:"cluster"`
	Node    int32                 `json:"node"`
	Text    string                `json:"text"` // for chat services
	Alerts  []health.Notification `json:"alerts"`
}

// chatEscaper keeps chat services from rendering a consumer group's name as a link or a mention. Slack's markup has
// angle brackets. A zero-width space breaks up @channel and Markdown's links, for which services share no escape.
var chatEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b", "](", "]\u200b(")

// Webhook returns a sender that posts each change of an alert once.
func Webhook(u *url.URL, cluster string, node int32, log *slog.Logger) *Sender {
	s := newSender("webhook", u, log)
	// Undelivered has the changes whose delivery has not been confirmed to the monitor yet.
	s.selectFrom = func(out *health.Output) []health.Notification { return out.Undelivered }
	s.requestBody = func(batch []health.Notification) any {
		lines := make([]string, len(batch))
		for i, n := range batch {
			lines[i] = fmt.Sprintf("[%s] %s, %s: %s", n.State, n.Kind, n.Name(), n.Text)
		}
		text := chatEscaper.Replace(strings.Join(lines, "\n"))
		return webhookBody{Version: 1, Cluster: cluster, Node: node, Text: text, Alerts: batch}
	}
	return s
}
