package remotelog

import (
	"errors"
)

// A manifest is an object that lists the descriptors of consecutive objects, its children, so that one descriptor can
// stand for all of them.

// summarize returns the descriptor of a manifest, with ID.Epoch and ID.Nonce left zero. It needs at least one child.
// list is the encoding of children.
func summarize(children []Object, list []byte) Object {
	first, last := children[0], children[len(children)-1]
	o := Object{
		ID:         ID{Base: first.Base, Next: last.Next, Generation: first.Generation, Level: first.Level + 1},
		IndexBytes: uint32(len(list)), IndexCRC: checksum(list), FirstEpoch: first.FirstEpoch, LastEpoch: last.LastEpoch,
		MaxTimestamp: first.MaxTimestamp, Oldest: first.Oldest, Newest: first.Newest,
	}
	for _, child := range children {
		o.Bytes += child.Bytes
		o.MaxTimestamp = max(o.MaxTimestamp, child.MaxTimestamp)
		o.Newest = max(o.Newest, child.Newest)
	}
	return o
}

// EncodeManifest returns a manifest of consecutive objects of one level, and its descriptor. Of id it uses Epoch and
// Nonce.
func EncodeManifest(p Partition, id ID, children []Object) (Object, []byte) {
	list := AppendList(nil, children)
	o := summarize(children, list)
	o.Epoch, o.Nonce = id.Epoch, id.Nonce
	return o, append(encodeHeader(p, o), list...)
}

// DecodeManifest verifies and decodes the list of the manifest o, which is the o.IndexBytes at o.IndexPos.
func DecodeManifest(o Object, list []byte) ([]Object, error) {
	if err := verify("the list", list, int64(o.IndexBytes), o.IndexCRC); err != nil {
		return nil, err
	}
	children, err := DecodeList(list)
	if err != nil {
		return nil, err
	}
	if err := CheckList(children); err != nil {
		return nil, err
	}
	o.Epoch, o.Nonce = 0, 0 // as in the result of summarize
	if len(children) == 0 || children[0].Level != children[len(children)-1].Level || summarize(children, list) != o {
		return nil, errors.New("the list does not match its descriptor")
	}
	return children, nil
}
