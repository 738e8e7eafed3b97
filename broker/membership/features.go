package membership

// This file logs changes of the cluster's feature level, and warns if the cluster runs below the level that
// this node supports.

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// bootstrapGrace is how long the first nodes of a new cluster wait for its level
// to be set before they log a pending upgrade.
const bootstrapGrace = 5 * time.Second

// observeLevel records the cluster's feature level, and schedules or cancels the warning of
// logPendingUpgrade. justJoined is set if this is the first image with the registration of this process.
func (m *Member) observeLevel(image metadata.Image, justJoined bool, now clock.Instant, out *Out) {
	previous := m.level
	m.level = image.FeatureLevel()
	if m.joined && !justJoined && m.level > previous {
		out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "feature level raised",
			Attrs: []slog.Attr{slog.Int(metadata.FeatureName, int(m.level))}})
	}
	switch {
	case m.level >= m.cfg.MaxLevel:
		m.upgradeNoticeAt = clock.Never
	case justJoined && image.NeverRestarted():
		// No broker has ever restarted, so this is a new cluster, whose level may be about to be set.
		m.upgradeNoticeAt = now.Add(bootstrapGrace)
	case justJoined:
		m.upgradeNoticeAt = now
	}
}

// logPendingUpgrade logs, once, that the cluster runs below this node's level.
func (m *Member) logPendingUpgrade(now clock.Instant, out *Out) {
	if now < m.upgradeNoticeAt {
		return
	}
	m.upgradeNoticeAt = clock.Never
	message := "upgrade pending: once every node runs this release, see `pawl cluster upgrade --dry-run`"
	if m.level < metadata.LevelCleanup {
		message = "upgrade pending: retention and compaction are off; once every node runs this release, see `pawl cluster upgrade --dry-run`"
	}
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: message,
		Attrs: []slog.Attr{slog.Int(metadata.FeatureName, int(m.level)), slog.Int("supported", int(m.cfg.MaxLevel))}})
}
