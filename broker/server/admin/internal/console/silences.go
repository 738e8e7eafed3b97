package console

import (
	"crypto/rand"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// This file has the endpoints that add and end silences. A silence suppresses the notifications of matching alerts
// for a time. Silences are stored as the entries of a cluster-wide list setting. The endpoints append and subtract
// entries, since setting the whole list would lose a concurrent change.

const (
	maxSilence      = 365 * 24 * time.Hour
	maxCommentBytes = 256
)

type newSilence struct {
	Kind       health.Kind `json:"kind"`
	Node       *int32      `json:"node"`
	Group      string      `json:"group"`
	DurationMs int64       `json:"durationMs"`
	Comment    string      `json:"comment"`
}

// createSilence adds a silence, and removes those that have expired.
func createSilence(r *request, admin *kadm.Client, body newSilence) (any, error) {
	if err := r.caller.RequireCluster(kmsg.ACLOperationAlterConfigs); err != nil {
		return nil, err
	}
	switch {
	case body.Kind == "" && body.Node == nil && body.Group == "":
		return nil, badRequest("want a kind, a node or a group")
	case body.Node != nil && body.Group != "":
		return nil, badRequest("no alert has both a node and a group")
	case body.DurationMs <= 0 || body.DurationMs > maxSilence.Milliseconds():
		return nil, badRequest("durationMs: want an integer from 1 to %d", maxSilence.Milliseconds())
	case len(body.Comment) > maxCommentBytes || len(body.Group) > maxCommentBytes:
		return nil, badRequest("comment and group: want at most %d bytes each", maxCommentBytes)
	}
	now := time.Now().UnixMilli()
	s := health.Silence{
		ID:      strings.ToLower(rand.Text()[:8]),
		Kind:    body.Kind,
		Node:    body.Node,
		Group:   body.Group,
		EndsAt:  now + body.DurationMs,
		Comment: body.Comment,
	}
	if _, err := health.ParseSilences(s.Encode()); err != nil {
		return nil, badRequest("%v", err)
	}
	if expired := silenceEntries(r.image, func(old health.Silence) bool { return old.EndsAt <= now }); len(expired) > 0 {
		if err := alterSilences(r, admin, kadm.SubtractConfig, expired); err != nil {
			return nil, err
		}
	}
	err := alterSilences(r, admin, kadm.AppendConfig, []string{s.Encode()})
	r.caller.AuditChange("SILENCE", s.ID, "add "+s.Encode(), err)
	if err != nil {
		return nil, err
	}
	r.awaitMetadata(func(image metadata.Image) bool { return len(silenceEntries(image, hasID(s.ID))) > 0 })
	return s, nil
}

func endSilence(r *request, admin *kadm.Client, _ struct{}) (any, error) {
	if err := r.caller.RequireCluster(kmsg.ACLOperationAlterConfigs); err != nil {
		return nil, err
	}
	id := r.query.Get("id")
	entries := silenceEntries(r.image, hasID(id))
	if len(entries) == 0 {
		return nil, access.Errorf(http.StatusNotFound, "there is no silence %q", id)
	}
	err := alterSilences(r, admin, kadm.SubtractConfig, entries)
	r.caller.AuditChange("SILENCE", id, "end", err)
	if err != nil {
		return nil, err
	}
	r.awaitMetadata(func(image metadata.Image) bool { return len(silenceEntries(image, hasID(id))) == 0 })
	return map[string]string{"id": id}, nil
}

func hasID(id string) func(health.Silence) bool {
	return func(s health.Silence) bool { return s.ID == id }
}

// silenceEntries returns the matching entries of the setting. One that this release cannot parse never matches.
func silenceEntries(image metadata.Image, match func(health.Silence) bool) []string {
	list, _ := image.BrokerConfig(metadata.EveryBroker, health.SilencesSetting)
	return slices.DeleteFunc(strings.Split(list, ","), func(entry string) bool {
		parsed, _ := health.ParseSilences(entry)
		return !slices.ContainsFunc(parsed, match)
	})
}

func alterSilences(r *request, admin *kadm.Client, op kadm.IncrementalOp, entries []string) error {
	return alterError(admin.AlterBrokerConfigs(r.ctx, []kadm.AlterConfig{{
		Op:    op,
		Name:  health.SilencesSetting,
		Value: new(strings.Join(entries, ",")),
	}}))
}
