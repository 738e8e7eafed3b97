// Package epochgap defines how far pawl recover quorum advances the epochs of a partition, and recognizes that step.
package epochgap

import "github.com/pawlbroker/pawl/storage/record"

// Size is the least step. It is far more leader changes than a partition can be expected to have.
const Size = 1 << 20

// BrokerSize is the least step of the broker epochs, which have 64 bits.
const BrokerSize = Size << 8

// Between reports whether the quorum was recovered between two leader epochs of a partition. The metadata may then
// be older than the records of the earlier epoch, and that epoch greater than the one from which the step was taken.
func Between(earlier, later record.LeaderEpoch) bool {
	return earlier != record.NoEpoch && later-earlier > Size/2
}
