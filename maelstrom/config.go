package maelstrom

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Config of a node under Maelstrom.
type Config struct {
	// Dir is where nodes keep their data, each in a folder of its name. Empty
	// means a fresh temporary folder.
	Dir string
	// Sync is whether what is acknowledged has been synced to the disk. Maelstrom
	// never cuts the power, so that nothing it does can tell.
	Sync bool
	// Latency is the network's mean one-way delay, for which timeouts are extended.
	Latency time.Duration
}

// ErrUsage says an argument is not one.
var ErrUsage = errors.New("usage: pawlmaelstrom [dir=PATH] [sync=true|false] [latency=DURATION]")

// ParseConfig reads arguments of the form name=value. dir is what Dir is if no
// argument says.
func ParseConfig(args []string, dir string) (Config, error) {
	cfg := Config{Dir: dir, Sync: true}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		switch name {
		case "dir":
			cfg.Dir = value
		case "sync":
			sync, err := strconv.ParseBool(value)
			if err != nil {
				return Config{}, fmt.Errorf("%w: sync is true or false, not %q", ErrUsage, value)
			}
			cfg.Sync = sync
		case "latency":
			latency, err := time.ParseDuration(value)
			if err != nil || latency < 0 || latency > time.Second {
				return Config{}, fmt.Errorf("%w: latency is a duration of at most 1s, such as 300ms, not %q", ErrUsage, value)
			}
			cfg.Latency = latency
		default:
			return Config{}, fmt.Errorf("%w: unknown argument %q", ErrUsage, arg)
		}
	}
	return cfg, nil
}
