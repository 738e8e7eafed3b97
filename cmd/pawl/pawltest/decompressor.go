package pawltest

import (
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Decompressor returns the argument for kgo.WithDecompressor that a franz-go consumer of zstd batches needs in
// fake time. The default one closes its zstd decoders in a finalizer. That runs outside the testing/synctest
// bubble in which their channels were made, and using such a channel from outside crashes the program.
func Decompressor() kgo.Decompressor { return decompressor{kgo.DefaultDecompressor()} }

// decompressor uses a new zstd decoder for each batch, and leaves the other codecs to others.
type decompressor struct{ others kgo.Decompressor }

func (d decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec != kgo.CodecZstd {
		return d.others.Decompress(src, codec)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	return decoder.DecodeAll(src, nil)
}
