package config

import (
	"fmt"
	"math"
	"strconv"
)

// This file derives the defaults of the memory settings. Two keys depend on each other: the budget
// (pawl.memory.max) is the memory for all in-flight requests, and must be at least twice the size limit of
// one request (socket.request.max.bytes). Both should also fit in the memory that the process may use, such
// as a container's limit, which the functions here receive as limitBytes. A value that the operator has set
// explicitly is never changed.

const (
	// memoryMaxKey and requestMaxKey are the keys of the budget and of the request size limit.
	memoryMaxKey, requestMaxKey = "pawl.memory.max", "socket.request.max.bytes"

	// minRequestMemoryBytes is the lowest default of pawl.memory.max. It leaves room
	// for the largest requests that nodes send each other.
	minRequestMemoryBytes = 32 << 20
	// minDecompressedBytes is the lowest limit on the decompressed size of a batch, whatever the settings.
	minDecompressedBytes = 64 << 20
	// envelopeBytes is room for the headers around the largest batch or record.
	envelopeBytes = 1 << 20
)

// explicitInt returns the value of a key that is set, and 0 instead of the default of one that is not.
func (l *loader) explicitInt(key string) int64 {
	if _, explicit := l.values[key]; !explicit {
		return 0
	}
	return l.intValue(key)
}

// fitMemoryDefaults derives the memory settings that are not set from those that are, and
// from the memory available to the process, which is unlimited if limitBytes is 0.
func (l *loader) fitMemoryDefaults(limitBytes int64) {
	const cleanerKey = "log.cleaner.dedupe.buffer.size"
	// Raise the default budget if the request size limit needs it.
	if _, explicit := l.values[memoryMaxKey]; !explicit && 2*l.intValue(requestMaxKey) > l.intValue(memoryMaxKey) {
		l.values[memoryMaxKey] = setting{memoryMaxKey, strconv.FormatInt(2*l.intValue(requestMaxKey), 10), requestMaxKey}
	}
	if limitBytes <= 0 {
		return
	}
	// lower reduces a key to bytes, with a warning. It never raises a value.
	lower := func(key string, bytes int64) {
		if bytes < l.intValue(key) {
			l.values[key] = setting{key, strconv.FormatInt(bytes, 10), "the memory limit"}
			l.warnings = append(l.warnings, fmt.Sprintf("%s defaults to %d because the process is limited to %d bytes of memory", key, bytes, limitBytes))
		}
	}
	// Unless it was set or raised above, limit the budget to a quarter of the process's memory. It must
	// still hold two requests of the size that has to be accepted: an explicit socket.request.max.bytes, or
	// else the largest batch with its headers.
	if _, set := l.values[memoryMaxKey]; !set {
		largestBatch := min(l.intValue("message.max.bytes")+envelopeBytes, l.intValue(requestMaxKey))
		request := max(l.explicitInt(requestMaxKey), largestBatch)
		budget := max(limitBytes/4, minRequestMemoryBytes, 2*request)
		lower(memoryMaxKey, budget)
		lower(requestMaxKey, budget/2)
	}
	if _, explicit := l.values[cleanerKey]; !explicit {
		lower(cleanerKey, limitBytes/8)
	}
	if budget := l.intValue(memoryMaxKey); budget > limitBytes/2 {
		l.warnings = append(l.warnings, fmt.Sprintf("%s is %d, more than half of the memory limit of %d bytes: the process may be killed under load",
			memoryMaxKey, budget, limitBytes))
	}
}

// maxDecompressedBytes returns the limit on the decompressed size of a produced batch. The limit is high
// enough for any batch that could be sent uncompressed. If memory permits, it is also high enough for the
// batch and record sizes that the operator has configured.
func (l *loader) maxDecompressedBytes(limitBytes int64) int {
	// floor applies regardless of the memory limit. wanted is what the batch and record size settings ask
	// for; beyond floor, it is granted only up to a quarter of the memory limit.
	floor := max(minDecompressedBytes, l.intValue(requestMaxKey))
	wanted := l.intValue("message.max.bytes")
	const recordKey = "max.decompressed.message.bytes"
	if def, _ := lookupKey(recordKey); l.value(recordKey) != def.Default { // the default means no limit on a record
		wanted = max(wanted, l.intValue(recordKey)+envelopeBytes)
	}
	if limitBytes > 0 && wanted > max(floor, limitBytes/4) {
		wanted = max(floor, limitBytes/4)
		l.warnings = append(l.warnings, fmt.Sprintf("a batch may decompress to only %d bytes because the process is limited to %d bytes of memory; %s raises that",
			wanted, limitBytes, requestMaxKey))
	}
	return int(min(max(floor, wanted), math.MaxInt32))
}
