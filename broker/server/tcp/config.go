package tcp

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// Config has the limits and timeouts; see [transport.Config] for the fields.
type Config transport.Config

// DefaultConfig returns the production defaults.
func DefaultConfig() Config { return Config(transport.DefaultConfig()) }

// ErrConfig says a configuration cannot work.
var ErrConfig = errors.New("invalid listener configuration")

// Validate returns ErrConfig unless every limit is positive and RequestMemory holds two of the largest
// requests.
func (c Config) Validate() error {
	for _, v := range []struct {
		name  string
		value int64
	}{
		{"MaxRequestBytes", int64(c.MaxRequestBytes)},
		{"MaxDecompressed", int64(c.MaxDecompressed)},
		{"MaxConnections", int64(c.MaxConnections)},
		{"InFlight", int64(c.InFlight)},
		{"RequestMemory", c.RequestMemory},
		{"IdleTimeout", int64(c.IdleTimeout)},
		{"FrameTimeout", int64(c.FrameTimeout)},
		{"MinBytesPerSecond", c.MinBytesPerSecond},
		{"WriteTimeout", int64(c.WriteTimeout)},
	} {
		if v.value <= 0 {
			return fmt.Errorf("%w: %s is %d, must be positive", ErrConfig, v.name, v.value)
		}
	}
	if c.RequestMemory/2 < int64(c.MaxRequestBytes) {
		return fmt.Errorf("%w: RequestMemory %d is less than two requests of MaxRequestBytes %d", ErrConfig, c.RequestMemory, c.MaxRequestBytes)
	}
	return nil
}
