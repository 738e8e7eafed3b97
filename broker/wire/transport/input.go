package transport

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/wire"
)

// Need is what the reader, the goroutine that reads for a Conn or Link, must do next.
type Need uint8

const (
	// NeedInput asks the reader to read into Buffer and call Filled.
	NeedInput Need = iota
	// NeedStep asks it to call Step.
	NeedStep
	// NeedDecode asks it to call Decode.
	NeedDecode
	// NeedResume asks it to call Step once Server.Resumed has returned the Conn.
	NeedResume
)

const (
	// headerSize covers the length and the first four bytes of a frame: the API
	// key and version of a request, or the correlation id of a response.
	headerSize = wire.PrefixSize + 4
	// maxPreallocBytes is the most that is allocated for a frame before it arrives,
	// unless admission control has accounted for it.
	maxPreallocBytes = 16 << 20
)

// input assembles one frame at a time. It belongs to the reader. The first headerSize bytes are read into
// header, so that the frame can be checked and admitted before memory is allocated for it. The Conn or Link
// that embeds input advances need, received and size.
type input struct {
	need     Need
	header   [headerSize]byte
	received int                   // bytes of the current frame, including its length
	size     int                   // bytes of the frame without its length; set once the length has arrived
	frame    []byte                // without the length; may be shorter than size while it arrives
	alloc    func(size int) []byte // optional; allocates a whole frame at once
	backlog  []byte                // fed but not yet consumed
}

// Need returns what the reader must do next.
func (in *input) Need() Need { return in.need }

// Feed queues received bytes, which must not change afterwards. It is for a host that does not read into Buffer
// itself. Such a host then calls Conn.Next or Link.Next, which does the reader's work on the queued bytes.
func (in *input) Feed(p []byte) {
	if len(in.backlog) == 0 {
		in.backlog = slices.Clip(p) // so that a later append does not write to the caller's array
	} else {
		in.backlog = append(in.backlog, p...)
	}
}

// Buffer returns the space for the next bytes, allocating or growing the frame as needed. It is not empty
// under NeedInput.
func (in *input) Buffer() []byte {
	if in.received < headerSize {
		return in.header[in.received:]
	}
	if in.frame == nil {
		if in.alloc != nil {
			in.frame = in.alloc(in.size)
		} else {
			in.frame = make([]byte, min(in.size, maxPreallocBytes))
		}
		copy(in.frame, in.header[wire.PrefixSize:])
	}
	filled := in.received - wire.PrefixSize
	// The buffer is full. Double it, up to the frame's size, so that a false length cannot force an
	// allocation far beyond the bytes that were sent.
	if filled == len(in.frame) {
		in.frame = append(in.frame, make([]byte, min(in.size-filled, filled))...)
	}
	return in.frame[filled:]
}

// frameComplete reports whether the whole frame has arrived.
func (in *input) frameComplete() bool {
	return in.received >= headerSize && in.received == wire.PrefixSize+in.size
}

// consume moves bytes from the backlog to Buffer, and returns their number for Filled.
func (in *input) consume() int {
	n := copy(in.Buffer(), in.backlog)
	in.backlog = in.backlog[n:]
	if len(in.backlog) == 0 {
		in.backlog = nil
	}
	return n
}

func (in *input) nextFrame() {
	in.need = NeedInput
	in.received, in.size = 0, 0
	in.frame = nil
}
