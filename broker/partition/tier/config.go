package tier

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// settings are the broker settings of tiered storage. Package metadata documents them under the names in settingsOf.
type settings struct {
	broker   metadata.BrokerConfig
	hasStore bool

	taskInterval, sweepInterval time.Duration
	listOffsetsTimeout          time.Duration
	followersSkipUploaded       bool

	objectBytes, chunkBytes int64
	manifestObjects         int
	maxUploads, maxCleanups int
	copyBytesPerSecond      int64

	cacheBytes, indexCacheBytes int64
	prefetchBytes               int64
	fetchBytesPerSecond         int64
}

// minTaskInterval keeps a tiny interval from occupying the event loop.
const minTaskInterval = 10 * time.Millisecond

func settingsOf(b metadata.BrokerConfig) settings {
	const maxMillis = 1 << 40 // about 35 years, which cannot overflow a Duration
	duration := func(name string) time.Duration { return time.Duration(min(b.Int(name), maxMillis)) * time.Millisecond }
	return settings{
		broker:   b,
		hasStore: b.RemoteStorageEnabled(),

		taskInterval:          max(duration("remote.log.manager.task.interval.ms"), minTaskInterval),
		sweepInterval:         duration("pawl.remote.sweep.interval.ms"),
		listOffsetsTimeout:    duration("remote.list.offsets.request.timeout.ms"),
		followersSkipUploaded: b.Bool("follower.fetch.last.tiered.offset.enable"),

		objectBytes:        b.Int("pawl.remote.object.bytes"),
		chunkBytes:         b.Int("pawl.remote.chunk.bytes"),
		manifestObjects:    int(b.Int("pawl.remote.manifest.objects")),
		maxUploads:         PoolSize(b, "remote.log.manager.copier.thread.pool.size"),
		maxCleanups:        PoolSize(b, "remote.log.manager.expiration.thread.pool.size"),
		copyBytesPerSecond: b.Int("remote.log.manager.copy.max.bytes.per.second"),

		cacheBytes:          b.Int("pawl.remote.cache.bytes"),
		indexCacheBytes:     b.Int("remote.log.index.file.cache.total.size.bytes"),
		prefetchBytes:       b.Int("pawl.remote.prefetch.bytes"),
		fetchBytesPerSecond: b.Int("remote.log.manager.fetch.max.bytes.per.second"),
	}
}

// PoolSize returns the value of a thread pool setting. -1, which is the default of Kafka 3.9, selects pawl's default.
func PoolSize(b metadata.BrokerConfig, name string) int {
	if size := b.Int(name); size > 0 {
		return int(size)
	}
	return int(metadata.BrokerConfig{}.Int(name))
}

// A rateLimit paces transfers: each may start once the earlier ones would have ended at the permitted rate.
type rateLimit struct {
	bytesPerSecond int64
	// lastBytes is the size of the last transfer, and lastStart is when it started.
	lastBytes int64
	lastStart clock.Instant
}

// maxRateLimitWait is the longest wait that a rateLimit reports at once, in seconds. It avoids overflows.
const maxRateLimitWait = 1 << 20

// openAt returns when the next transfer may start.
func (l *rateLimit) openAt() clock.Instant {
	if l.lastBytes == 0 {
		return l.lastStart
	}
	micros := min(l.lastBytes*1_000_000/l.bytesPerSecond, maxRateLimitWait*1_000_000)
	return l.lastStart.Add(time.Duration(micros) * time.Microsecond)
}

// charge accounts for a transfer, which must not start before openAt.
func (l *rateLimit) charge(bytes int64, now clock.Instant) { l.lastBytes, l.lastStart = bytes, now }

// refund returns bytes that were charged but not transferred.
func (l *rateLimit) refund(bytes int64) { l.lastBytes = max(l.lastBytes-bytes, 0) }
