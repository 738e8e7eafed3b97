package maelstrom

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Config configures a node under Maelstrom.
type Config struct {
	// Dir holds each node's data in a subdirectory named after the node. Empty means a new
	// temporary directory.
	Dir string
	// Sync makes the node sync data before acknowledging it. Maelstrom does not simulate
	// power loss, so its checks cannot tell the difference.
	Sync bool
	// Latency is the network's mean one-way delay, for which timeouts are extended.
	Latency time.Duration
	// Commit is pawl.commit, or "switch" to alternate between its values. Empty means "isr".
	Commit string
}

const commitSwitch = "switch"

// ErrUsage means that an argument is invalid.
var ErrUsage = errors.New("usage: pawlmaelstrom [dir=PATH] [sync=true|false] [latency=DURATION] [commit=isr|quorum|switch]")

// ParseConfig parses arguments of the form name=value. dir is the default for Dir.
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
		case "commit":
			if value != "isr" && value != "quorum" && value != commitSwitch {
				return Config{}, fmt.Errorf("%w: commit is isr, quorum or switch, not %q", ErrUsage, value)
			}
			cfg.Commit = value
		default:
			return Config{}, fmt.Errorf("%w: unknown argument %q", ErrUsage, arg)
		}
	}
	return cfg, nil
}
