package pawltest

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// Decompressor returns the argument for kgo.WithDecompressor that a franz-go consumer of zstd batches needs in
// fake time. The default one closes its zstd decoders in a finalizer. That runs outside the testing/synctest
// bubble in which their channels were made, and using such a channel from outside crashes the program.
func Decompressor() kgo.Decompressor { return localcluster.Decompressor() }
