// Package setting defines the traits that each row of the table of topic settings in broker/metadata declares.
// Backups, cluster links, previews and dead letters derive their lists of settings from those rows.
package setting

// Traits says how other features treat a topic setting. A zero field is unclassified, which fails a test.
type Traits struct {
	Copy        Copy
	DeadLetters DeadLetters
	Risks       []Risk
}

// Neutral is for a setting that no other feature needs to know, such as the size of a segment.
var Neutral = Traits{Copy: CopyOverride, DeadLetters: NoLimit, Risks: NoRisks}

// Copy says which value a restored or mirrored topic gets.
type Copy int8

// The values of Copy. Each preserves more than the one before it.
const (
	CopyNever     Copy = iota + 1 // the value makes sense only in its own cluster
	CopyOverride                  // the topic's own value, but not one that it inherits from the brokers
	CopyInherited                 // an inherited value too, because it decides which records the topic accepts or keeps
	CopyPinned                    // a mirror gets it even if it equals the new default, because it decides when records expire
)

// DeadLetters says how a setting of a dead-letter topic limits the batches that brokers write to it.
type DeadLetters int8

// The values of DeadLetters. Dead letters are built to fit the limits in bytes, of which a negative one means none.
const (
	NoLimit            DeadLetters = iota + 1
	LimitsBatchBytes               // the size of a batch
	LimitsPayloadBytes             // the size of a compressed record after decompression
	LimitsContent                  // any value but the default can cause INVALID_RECORD, for which health advises the default
	OtherLimit                     // broker/partition/share has its own rule for it, or reports the leader's error as it is
)
