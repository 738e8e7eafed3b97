package config

import (
	"fmt"
	"strconv"
)

// minRequestMemoryBytes is the lowest default of pawl.memory.max. It leaves room
// for the largest requests that nodes send each other.
const minRequestMemoryBytes = 32 << 20

// fitMemoryDefaults lowers the default request budget to a quarter of limitBytes,
// the default request size to what that budget admits, and the default compaction
// buffer to an eighth of limitBytes. Explicit settings stay.
func (l *loader) fitMemoryDefaults(limitBytes int64) {
	const budgetKey, requestKey, cleanerKey = "pawl.memory.max", "socket.request.max.bytes", "log.cleaner.dedupe.buffer.size"
	if limitBytes <= 0 {
		return
	}
	lower := func(key string, bytes int64) {
		if bytes < l.int(key) {
			l.values[key] = setting{key, strconv.FormatInt(bytes, 10), "the memory limit"}
			l.warnings = append(l.warnings, fmt.Sprintf("%s defaults to %d because the process is limited to %d bytes of memory", key, bytes, limitBytes))
		}
	}
	if _, explicit := l.values[budgetKey]; !explicit {
		budget := max(limitBytes/4, minRequestMemoryBytes)
		if _, explicit := l.values[requestKey]; explicit {
			budget = max(budget, 2*l.int(requestKey))
		}
		lower(budgetKey, budget)
		lower(requestKey, budget/2)
	}
	if _, explicit := l.values[cleanerKey]; !explicit {
		lower(cleanerKey, limitBytes/8)
	}
	if budget := l.int(budgetKey); budget > limitBytes/2 {
		l.warnings = append(l.warnings, fmt.Sprintf("%s is %d, more than half of the memory limit of %d bytes: the process may be killed under load", budgetKey, budget, limitBytes))
	}
}
