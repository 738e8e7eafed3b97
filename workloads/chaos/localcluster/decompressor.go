package localcluster

import (
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Decompressor returns a decompressor without finalizers, which is safe inside a testing/synctest bubble.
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
