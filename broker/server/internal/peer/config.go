package peer

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// Config has the limits and timeouts; see [transport.LinkConfig] for the fields.
type Config transport.LinkConfig

// DefaultConfig returns the production defaults.
func DefaultConfig() Config { return Config(transport.DefaultLinkConfig()) }

// ErrConfig says a configuration cannot work.
var ErrConfig = errors.New("invalid peer configuration")

// Validate returns ErrConfig unless every limit and timeout is positive.
func (c Config) Validate() error {
	for _, v := range []struct {
		name  string
		value int64
	}{
		{"DialTimeout", int64(c.DialTimeout)},
		{"CallTimeout", int64(c.CallTimeout)},
		{"MinBackoff", int64(c.MinBackoff)},
		{"MaxBackoff", int64(c.MaxBackoff)},
		{"RefusedBackoff", int64(c.RefusedBackoff)},
		{"DuplicateBackoff", int64(c.DuplicateBackoff)}, // the wait before a report of a duplicate node id is confirmed
		{"MaxOpen", int64(c.MaxOpen)},
		{"MaxQueued", int64(c.MaxQueued)},
		{"MaxResponse", int64(c.MaxResponse)},
	} {
		if v.value <= 0 {
			return fmt.Errorf("%w: %s is %d, must be positive", ErrConfig, v.name, v.value)
		}
	}
	return nil
}
