package metadata

// This file has the functions that validate the values of settings, for ConfigDef.Check. A value
// reaches them trimmed and already checked against its type, so they ignore parse errors.

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// atLeastOne checks that a decimal number is at least 1.
func atLeastOne(value string) error {
	if n, _ := parseMillionths(value); n < 1_000_000 {
		return errors.New("want at least 1")
	}
	return nil
}

func unlimitedOrAtLeast(least int64) func(string) error {
	return func(value string) error {
		if n, _ := strconv.ParseInt(value, 10, 64); n != -1 && n < least {
			return fmt.Errorf("want -1 or at least %d", least)
		}
		return nil
	}
}

// atLeast returns a check of the lower bound of an integer setting.
func atLeast(least int64) func(string) error {
	return func(value string) error {
		if n, _ := strconv.ParseInt(value, 10, 64); n < least {
			return fmt.Errorf("want at least %d", least)
		}
		return nil
	}
}

func between(least, most int64) func(string) error {
	return func(value string) error {
		if n, _ := strconv.ParseInt(value, 10, 64); n < least || n > most {
			return fmt.Errorf("want %d to %d", least, most)
		}
		return nil
	}
}

// checkRatio checks that a decimal number is between 0 and 1.
func checkRatio(value string) error {
	if n, _ := parseMillionths(value); n < 0 || n > 1_000_000 {
		return fmt.Errorf("want 0 to 1")
	}
	return nil
}

func oneOf(values ...string) func(string) error {
	return func(value string) error {
		if !slices.Contains(values, value) {
			return fmt.Errorf("want one of %s", strings.Join(values, ", "))
		}
		return nil
	}
}

// checkGroupProtocols checks a list of group protocols. As in Kafka, it must include classic.
func checkGroupProtocols(value string) error {
	if !slices.Contains(splitList(value), "classic") {
		return errors.New("the list must include classic")
	}
	return someOf("classic", "consumer", "share", "streams")(value)
}

// someOf returns a check that a list is not empty and contains only the given values.
func someOf(values ...string) func(string) error {
	return func(value string) error {
		for _, v := range splitList(value) {
			if !slices.Contains(values, v) {
				return fmt.Errorf("want a list of %s", strings.Join(values, ", "))
			}
		}
		return nil
	}
}

// checkNames checks that the elements of a list are distinct and not empty. The list itself may be empty.
func checkNames(value string) error {
	list := splitList(value)
	if value != "" && slices.Contains(list, "") {
		return errors.New("want a list without empty items")
	}
	slices.Sort(list)
	if len(slices.Compact(list)) < len(list) {
		return errors.New("want a list without duplicates")
	}
	return nil
}

// checkGzipLevel accepts 1 to 9, and -1 for the codec's default.
func checkGzipLevel(value string) error {
	if value == "-1" {
		return nil
	}
	return between(1, 9)(value)
}

func oneOfAnyCase(values ...string) func(string) error {
	return func(value string) error { return oneOf(values...)(strings.ToLower(value)) }
}

// checkCleanupPolicy accepts the empty list, with which nothing is removed.
func checkCleanupPolicy(value string) error {
	if value == "" {
		return nil
	}
	return someOf("delete", "compact")(value)
}

const rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

func checkReplicaSelector(value string) error {
	if value != "" && value != rackAwareSelector {
		return fmt.Errorf("want %s or nothing, since pawl loads no Java classes", rackAwareSelector)
	}
	return nil
}

// ParseLogLevel returns a Log4j level, or an ErrInvalidConfig. The result does not share
// the bytes of value.
func ParseLogLevel(value string) (string, error) {
	if err := checkLogLevel(value); err != nil {
		return "", fmt.Errorf("%w: the log level is %q, %w", ErrInvalidConfig, value, err)
	}
	return strings.Clone(value), nil
}

func checkLogLevel(value string) error {
	return oneOf("TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL")(value)
}

// assignorNames splits a list of assignors, and replaces Kafka's classes by their names.
func assignorNames(value string) []string {
	const classes = "org.apache.kafka.coordinator.group.assignor."
	value = strings.NewReplacer(classes+"UniformAssignor", "uniform", classes+"RangeAssignor", "range").Replace(value)
	return strings.Fields(strings.ReplaceAll(value, ",", " "))
}

func checkAssignors(value string) error {
	return someOf("uniform", "range")(strings.Join(assignorNames(value), ","))
}
