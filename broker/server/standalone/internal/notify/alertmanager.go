package notify

import (
	"log/slog"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

const (
	// Alertmanager keeps alerts only in memory, and resolves those that are not refreshed. An alert stays
	// valid long enough for another node to take over sending it, even at the longest monitor interval.
	alertmanagerResendInterval = time.Minute
	alertmanagerValidity       = 10 * time.Minute
)

// postableAlert is an element of the body of POST /api/v2/alerts.
type postableAlert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

// Alertmanager returns a sender that keeps the Alertmanager at a base URL up to date.
func Alertmanager(base *url.URL, cluster string, log *slog.Logger) *Sender {
	s := newSender("Alertmanager", base.JoinPath("api/v2/alerts"), log)
	s.resendInterval = alertmanagerResendInterval
	// Announced has all firing and recently resolved alerts, whether or not they were sent before.
	s.selectFrom = func(out *health.Output) []health.Notification { return out.Announced }
	s.requestBody = func(batch []health.Notification) any {
		alerts := make([]postableAlert, len(batch))
		for i := range batch {
			alerts[i] = toPostableAlert(&batch[i].Alert, cluster, time.Now())
		}
		return alerts
	}
	return s
}

// toPostableAlert converts an alert to Alertmanager's form. The labels omit the sending node, so that all nodes
// update the same alert.
func toPostableAlert(a *health.Alert, cluster string, now time.Time) postableAlert {
	end := now.Add(alertmanagerValidity).UnixMilli()
	if a.State == health.Resolved {
		end = min(a.EndsAt, now.UnixMilli())
	}
	p := postableAlert{
		Labels: map[string]string{"alertname": string(a.Kind), "service": "pawl", "cluster": cluster, "severity": string(a.Severity)},
		Annotations: map[string]string{
			"summary": a.Text, "description": a.Cause, "next_step": a.NextStep, "evidence": strings.Join(a.Evidence, "\n"),
		},
		// StartsAt may be from another node's clock, and must not be after the end.
		StartsAt: time.UnixMilli(min(a.StartsAt, now.UnixMilli(), end)).UTC(), EndsAt: time.UnixMilli(end).UTC(),
	}
	if a.Node != nil {
		p.Labels["node"] = strconv.Itoa(int(*a.Node))
	}
	if a.Group != "" {
		p.Labels["group"] = a.Group
	}
	return p
}
