package httpproxy

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// maxNameBytes bounds the names of groups and instances.
const maxNameBytes = 255

// consumerConfig is the body of the request that creates a consumer instance.
type consumerConfig struct {
	name       string
	format     format
	reset      int64 // where a partition starts without a valid offset
	autoCommit bool
	isolation  kclient.Isolation
	minBytes   int // a poll stops waiting once its response has this size
	timeout    time.Duration
}

// parseConsumerConfig accepts each value as a JSON string, number or boolean.
func parseConsumerConfig(fields map[string]json.RawMessage, isolation kclient.Isolation) (consumerConfig, error) {
	cfg := consumerConfig{format: binaryFormat, reset: kclient.Latest, autoCommit: true, isolation: isolation, minBytes: 1, timeout: defaultPollTimeout}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		value := string(fields[key])
		if value == "null" {
			continue
		}
		json.Unmarshal(fields[key], &value) // removes the quotes of a string, and leaves other values
		want, known := cfg.set(key, value)
		if !known {
			return cfg, access.CodedErrorf(codeInvalidConfig, "unknown field %.100q; want name, format, auto.offset.reset, "+
				"auto.commit.enable, isolation.level, fetch.min.bytes or consumer.request.timeout.ms", key)
		}
		if want != "" {
			return cfg, access.CodedErrorf(codeInvalidConfig, "%.100s is %.100q; want %s", key, value, want)
		}
	}
	cfg.name = cmp.Or(cfg.name, "pawl-consumer-"+strings.ToLower(rand.Text()))
	return cfg, nil
}

// set applies one field. want is empty if the value is valid, and otherwise describes the valid values. known is false
// for an unknown key.
func (c *consumerConfig) set(key, value string) (want string, known bool) {
	lower := strings.ToLower(value)
	number, numberErr := strconv.ParseInt(value, 10, 32)
	var valid bool
	switch key {
	case "name", "id":
		c.name = value
		valid = isValidName(value)
		want = "a name of 1 to 255 bytes"
	case "format":
		c.format = format(lower)
		valid = c.format.isValid()
		want = formatNames
	case "auto.offset.reset":
		c.reset, valid = map[string]int64{"earliest": kclient.Earliest, "latest": kclient.Latest}[lower]
		want = "earliest or latest"
	case "auto.commit.enable":
		c.autoCommit = lower == "true"
		valid = lower == "true" || lower == "false"
		want = "true or false"
	case "isolation.level":
		if valid = value == ""; !valid {
			c.isolation, valid = parseIsolation(lower)
		}
		want = "read_uncommitted or read_committed"
	case "fetch.min.bytes":
		c.minBytes = max(int(number), 1)
		valid = numberErr == nil && number >= -1
		want = "a number of bytes"
	case "consumer.request.timeout.ms":
		c.timeout = time.Duration(number) * time.Millisecond
		valid = numberErr == nil && number >= 0
		want = "a number of milliseconds"
	default:
		return "", false
	}
	if valid {
		return "", true
	}
	return want, true
}

// isValidName reports whether a name can be a segment of base_uri.
func isValidName(name string) bool {
	return name != "" && name != "." && name != ".." && name != "/" && len(name) <= maxNameBytes
}
