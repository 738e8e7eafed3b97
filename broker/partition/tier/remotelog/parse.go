package remotelog

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/record"
)

// Contents is a whole object, decoded.
type Contents struct {
	Partition Partition
	Object    Object
	Children  []Object // of a manifest

	// The remaining fields are those of a data object.
	Index     *Index
	Batches   []record.Batch
	Producers []byte
}

// Parse verifies every byte of an object and decodes it. The result shares data.
func Parse(data []byte) (*Contents, error) {
	p, o, err := DecodeHeader(data)
	if err != nil {
		return nil, err
	}
	c := &Contents{Partition: p, Object: o}
	indexEnd := o.IndexPos() + int64(o.IndexBytes)
	if int64(len(data)) < indexEnd {
		return nil, fmt.Errorf("the object has %d bytes, but its index ends at %d", len(data), indexEnd)
	}
	if o.Level > 0 {
		c.Children, err = DecodeManifest(o, data[o.IndexPos():])
	} else {
		err = c.decodeData(data, indexEnd)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Contents) decodeData(data []byte, indexEnd int64) (err error) {
	if c.Index, err = DecodeIndex(c.Object, data[c.Object.IndexPos():indexEnd]); err != nil {
		return err
	}
	for _, chunk := range c.Index.Chunks {
		batches, err := DecodeChunk(chunk, data[chunk.Pos:chunk.Pos+chunk.Bytes])
		if err != nil {
			return err
		}
		c.Batches = append(c.Batches, batches...)
	}
	c.Producers = data[indexEnd:]
	return c.Index.Producers.Verify(c.Producers)
}
