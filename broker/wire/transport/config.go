package transport

import (
	"math"
	"time"
)

// Config limits inbound connections. All numbers must be positive.
type Config struct {
	// MaxRequestBytes is the largest request. Kafka: socket.request.max.bytes.
	MaxRequestBytes int
	// MaxDecompressed is the largest decompressed size of a produced batch.
	MaxDecompressed int
	// MaxConnections limits client connections. Kafka: max.connections.
	MaxConnections int
	// InFlight is how many requests of one client connection may await a
	// response. Further requests are not read.
	InFlight int
	// RequestMemory is how many bytes all client requests may hold, from before the body is read until the
	// response is sent. It is divided into one half for frames, a quarter for their decoded form, an eighth
	// for small requests, and a sixteenth each for small produces and for requests that wait for followers.
	// That last sixteenth can be exceeded, by the requests already admitted and one more per connection.
	//
	// The limit does not cover connection buffers, or decompression, which takes up to 64 MiB per processor
	// and one MaxDecompressed.
	RequestMemory int64
	// IdleTimeout is how long a client connection may be unused. Kafka:
	// connections.max.idle.ms.
	IdleTimeout time.Duration
	// FrameTimeout is how long a started request may take to arrive, in addition
	// to its size divided by MinBytesPerSecond.
	FrameTimeout      time.Duration
	MinBytesPerSecond int64
	// WriteTimeout is how long a client may take to read each MiB of a response.
	// It is enforced by hosts whose writes can block.
	WriteTimeout time.Duration
	// TokenKey signs delegation tokens, and may be empty. Kafka: delegation.token.secret.key.
	TokenKey string
}

// DefaultConfig has Kafka's values where Kafka has the setting.
func DefaultConfig() Config {
	return Config{
		MaxRequestBytes:   100 << 20,
		MaxDecompressed:   64 << 20,
		MaxConnections:    10_000,
		InFlight:          128,
		RequestMemory:     256 << 20,
		IdleTimeout:       10 * time.Minute,
		FrameTimeout:      30 * time.Second,
		MinBytesPerSecond: 1 << 20,
		WriteTimeout:      30 * time.Second,
	}
}

// LinkConfig limits links, which are the outbound connections to other nodes. All values must be positive.
type LinkConfig struct {
	// DialTimeout is the time allowed for connecting, and again for the handshake.
	DialTimeout time.Duration
	// CallTimeout is how long a response may take, in addition to the wait that a
	// Fetch asks for, before the link reconnects. Kafka: request.timeout.ms.
	CallTimeout time.Duration
	// MinBackoff and MaxBackoff bound the delay after repeated failures. Kafka:
	// reconnect.backoff.ms and reconnect.backoff.max.ms.
	MinBackoff, MaxBackoff time.Duration
	// RefusedBackoff is the delay after a failed handshake.
	RefusedBackoff time.Duration
	// DuplicateBackoff applies to duplicate node ids. It is how long a host waits before it confirms a peer's
	// report that another process uses this node's id. It exceeds the time for which a peer still takes a
	// dead process for live, so that a node's own predecessor is not reported.
	DuplicateBackoff time.Duration
	// MaxOpen is how many calls may await a response; more fail at once.
	MaxOpen int
	// MaxQueued is how many bytes of requests may wait to be written. Above it
	// calls fail at once, and one-way requests replace the oldest ones.
	MaxQueued int
	// MaxResponse is the largest response, in bytes. A follower must take any batch that
	// its leader has stored. Memory is allocated as the response arrives.
	MaxResponse int
}

// DefaultLinkConfig suits nodes in one data center.
func DefaultLinkConfig() LinkConfig {
	return LinkConfig{
		DialTimeout:      2 * time.Second,
		CallTimeout:      10 * time.Second,
		MinBackoff:       20 * time.Millisecond,
		MaxBackoff:       500 * time.Millisecond,
		RefusedBackoff:   5 * time.Second,
		DuplicateBackoff: 4 * time.Second,
		MaxOpen:          8 << 10,
		MaxQueued:        64 << 20,
		MaxResponse:      math.MaxInt32,
	}
}
