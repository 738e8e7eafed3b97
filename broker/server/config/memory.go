package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file derives the defaults of the memory settings. It deals with four sizes:
//
//   - The process memory (processBytes) is what the process may use, as in a container. 0 means unlimited.
//   - The budget (pawl.memory.max) is the memory for all in-flight requests. It should fit in the process memory.
//   - The maximum request size (socket.request.max.bytes) must be at most half of the budget.
//   - The maximum decompressed size is how large a produced batch may become when it is decompressed.
//
// A key is set if it is in l.values, and otherwise l.intValue returns its built-in default. At first only the
// operator's keys are set, and those are never changed. A derived default is stored in l.values too, with its source
// for messages, and counts as set from then on.

const (
	// memoryMaxKey and requestMaxKey are the keys of the budget and of the maximum request size.
	memoryMaxKey, requestMaxKey = "pawl.memory.max", "socket.request.max.bytes"

	// minRequestMemoryBytes is the lowest default of pawl.memory.max. It leaves room
	// for the largest requests that nodes send each other.
	minRequestMemoryBytes = 32 << 20
	// minDecompressedBytes is the size to which a batch may always decompress, whatever the settings.
	minDecompressedBytes = 64 << 20
	// envelopeBytes is room for the headers around the largest batch or record.
	envelopeBytes = 1 << 20
)

// explicitInt returns the value of a key if it is set, and otherwise 0.
func (l *loader) explicitInt(key string) int64 {
	if _, isSet := l.values[key]; !isSet {
		return 0
	}
	return l.intValue(key)
}

// fitMemoryDefaults derives the memory settings that are not set from those that are, and from the process memory.
func (l *loader) fitMemoryDefaults(processBytes int64) {
	// Raise the default budget if it cannot hold two requests of the maximum size.
	if _, isSet := l.values[memoryMaxKey]; !isSet && 2*l.intValue(requestMaxKey) > l.intValue(memoryMaxKey) {
		l.values[memoryMaxKey] = setting{memoryMaxKey, strconv.FormatInt(2*l.intValue(requestMaxKey), 10), requestMaxKey}
	}
	if processBytes <= 0 {
		return
	}
	// lowerDefault reduces a key to bytes, with a warning. It never raises a value.
	lowerDefault := func(key string, bytes int64) {
		if bytes < l.intValue(key) {
			l.values[key] = setting{key, strconv.FormatInt(bytes, 10), "the memory limit"}
			l.warnings = append(l.warnings, fmt.Sprintf("%s defaults to %d because the process is limited to %d bytes of memory",
				key, bytes, processBytes))
		}
	}
	// Unless the budget is set, by the operator or just above, lower it toward a quarter of the process memory. For
	// example, 256 MiB gives a budget of 64 MiB and a maximum request size of 32 MiB.
	if _, isSet := l.values[memoryMaxKey]; !isSet {
		// A request with one batch of message.max.bytes must remain possible, as far as it was before.
		batchRequestBytes := min(l.intValue("message.max.bytes")+envelopeBytes, l.intValue(requestMaxKey))
		// If the operator has set a maximum request size, all of that must remain possible.
		requiredRequestBytes := max(l.explicitInt(requestMaxKey), batchRequestBytes)
		// The budget holds two such requests, so budget/2 is never below what the operator has set.
		budget := max(memory.Requests.Under(processBytes), minRequestMemoryBytes, 2*requiredRequestBytes)
		lowerDefault(memoryMaxKey, budget)
		lowerDefault(requestMaxKey, budget/2)
	}
	for _, s := range l.budgetedSettings() {
		if _, isSet := l.values[s.key]; !isSet && s.key != memoryMaxKey {
			lowerDefault(s.key, s.budget.Under(processBytes))
		}
	}
	l.warnIfOverLimit(processBytes)
}

// budgetedSetting is a setting whose default is a budget.
type budgetedSetting struct {
	key    string
	budget memory.Budget
}

// budgetedSettings leaves out those of tiered storage on a node without an object store.
func (l *loader) budgetedSettings() []budgetedSetting {
	settings := []budgetedSetting{{memoryMaxKey, memory.Requests}, {"log.cleaner.dedupe.buffer.size", memory.Compaction}}
	if l.value("pawl.remote.url") == "" {
		return settings
	}
	return append(settings,
		budgetedSetting{"pawl.remote.cache.bytes", memory.ChunkCache},
		budgetedSetting{"remote.log.index.file.cache.total.size.bytes", memory.IndexCache},
		budgetedSetting{"pawl.remote.object.bytes", memory.RemoteObject})
}

// warnIfOverLimit names the settings that exceed their budgets, if together they take over half of the process memory.
func (l *loader) warnIfOverLimit(processBytes int64) {
	var raised []string
	var totalBytes int64
	for _, s := range l.budgetedSettings() {
		if bytes := l.intValue(s.key); bytes > s.budget.Under(processBytes) {
			raised = append(raised, fmt.Sprintf("%s is %d", s.key, bytes))
			totalBytes += min(bytes, processBytes)
		}
	}
	if totalBytes > processBytes/2 {
		l.warnings = append(l.warnings, fmt.Sprintf("%s, more than half of the memory limit of %d bytes: the process may be killed under load",
			strings.Join(raised, " and "), processBytes))
	}
}

// maxDecompressedBytes returns the maximum decompressed size of a produced batch. It is the larger of two sizes:
//   - guaranteed covers any batch that could be sent uncompressed, however little memory the process has.
//   - wanted covers the configured batch and record sizes, but only up to a quarter of the process memory.
func (l *loader) maxDecompressedBytes(processBytes int64) int {
	guaranteed := max(minDecompressedBytes, l.intValue(requestMaxKey))
	wanted := l.intValue("message.max.bytes")
	const recordKey = "max.decompressed.message.bytes"
	if def, _ := lookupKey(recordKey); l.value(recordKey) != def.Default { // the default means no limit on a record
		wanted = max(wanted, l.intValue(recordKey)+envelopeBytes)
	}
	if processBytes > 0 && wanted > max(guaranteed, processBytes/4) {
		wanted = max(guaranteed, processBytes/4)
		l.warnings = append(l.warnings, fmt.Sprintf("a batch may decompress to only %d bytes because the process is limited to %d bytes of memory; %s raises that",
			wanted, processBytes, requestMaxKey))
	}
	return int(min(max(guaranteed, wanted), math.MaxInt32))
}
