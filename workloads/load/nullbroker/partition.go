package nullbroker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sort"
	"sync"
)

// Positions in a record batch of magic 2, big endian.
const (
	batchHeaderBytes   = 61
	batchLengthPos     = 8  // int32, of what follows it
	leaderEpochPos     = 12 // int32
	magicPos           = 16 // int8
	crcPos             = 17 // uint32, of everything from attributesPos
	attributesPos      = 21
	lastOffsetDeltaPos = 23 // int32
)

var (
	errCorrupt = errors.New("corrupt record batch")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// partition is a file and an index with an entry for each of its batches.
//
// It tracks two points, each as a byte position in the file and as an offset: the log end, and the high
// watermark, up to which fetches may read. The high watermark never exceeds the log end.
//
// In the mode Fsync, the high watermark advances when a sync completes. In the other modes that store
// records, it advances with each write. In the modes that store nothing, only endOffset advances.
type partition struct {
	broker *Broker
	path   string

	mu             sync.Mutex
	syncDone       sync.Cond // broadcast when syncing becomes false
	file           *os.File  // nil until the first write
	endPosition    int64     // the log end, as a position
	endOffset      int64     // the log end, as an offset
	syncedPosition int64     // the high watermark, as a position
	highWatermark  int64     // the high watermark, as an offset
	syncing        bool
	syncErr        error // the error of a failed sync, after which the file's contents are unknown
	index          []indexEntry
}

// indexEntry is a batch's base offset and file position.
type indexEntry struct{ base, position int64 }

func (p *partition) init(b *Broker, topic string, i int) {
	p.broker = b
	p.path = filepath.Join(b.cfg.Dir, fmt.Sprintf("%s-%d.log", topic, i))
	p.syncDone.L = &p.mu
}

func (p *partition) close() {
	if p.file != nil {
		p.file.Close()
	}
}

// nextBatch returns the batch at the start of buf, and the rest. If checkCRC is set, it verifies the batch's CRC.
func nextBatch(buf []byte, checkCRC bool) (batch, rest []byte, err error) {
	if len(buf) < batchHeaderBytes {
		return nil, nil, errCorrupt
	}
	size := int64(int32(binary.BigEndian.Uint32(buf[batchLengthPos:]))) + batchLengthPos + 4
	if size < batchHeaderBytes || size > int64(len(buf)) || buf[magicPos] != 2 {
		return nil, nil, errCorrupt
	}
	batch, rest = buf[:size], buf[size:]
	if checkCRC && crc32.Checksum(batch[attributesPos:], castagnoli) != binary.BigEndian.Uint32(batch[crcPos:]) {
		return nil, nil, errCorrupt
	}
	return batch, rest, nil
}

func recordsIn(batch []byte) int64 {
	return int64(int32(binary.BigEndian.Uint32(batch[lastOffsetDeltaPos:]))) + 1
}

// produce appends the batches of one request. It returns their base offset, and the position up to
// which the file must be synced before the response is sent.
func (p *partition) produce(batches []byte) (base, position int64, err error) {
	mode := p.broker.cfg.Mode
	var count int64
	for rest := batches; len(rest) > 0; {
		var batch []byte
		if batch, rest, err = nextBatch(rest, mode.checksCRC()); err != nil {
			return 0, 0, err
		}
		count += recordsIn(batch)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	base = p.endOffset
	if !mode.storesRecords() {
		p.endOffset += count
		return base, 0, nil
	}
	if err := p.write(batches); err != nil {
		return 0, 0, err
	}
	if !mode.syncs() {
		p.advanceHighWatermark(p.endPosition, p.endOffset)
	}
	return base, p.endPosition, nil
}

// write assigns offsets to the batches and appends them to the file. The caller holds p.mu. Releasing
// it would gain nothing, because the file system serializes writes to a file.
func (p *partition) write(batches []byte) (err error) {
	if p.file == nil {
		if p.file, err = os.OpenFile(p.path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644); err != nil {
			return err
		}
	}
	next, position := p.endOffset, p.endPosition
	indexLen := len(p.index)
	for rest := batches; len(rest) > 0; {
		var batch []byte
		// produce has already validated the batches.
		batch, rest, _ = nextBatch(rest, false)
		// Set the base offset and the leader epoch in place. The CRC covers neither.
		binary.BigEndian.PutUint64(batch, uint64(next))
		binary.BigEndian.PutUint32(batch[leaderEpochPos:], 0)
		p.index = append(p.index, indexEntry{base: next, position: position})
		next += recordsIn(batch)
		position += int64(len(batch))
	}
	if _, err = p.file.WriteAt(batches, p.endPosition); err != nil {
		p.index = p.index[:indexLen]
		return err
	}
	p.endOffset = next
	p.endPosition = position
	return nil
}

// advanceHighWatermark advances the high watermark and wakes the waiting fetches. The caller holds p.mu.
func (p *partition) advanceHighWatermark(position, offset int64) {
	p.syncedPosition = position
	p.highWatermark = offset
	p.broker.appended.notify()
}

// syncTo returns once the file is synced up to position. Concurrent callers share syncs: if none is
// running, the caller starts one that covers all earlier writes.
func (p *partition) syncTo(position int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.syncedPosition < position && p.syncErr == nil {
		if p.syncing {
			p.syncDone.Wait()
			continue
		}
		p.syncing = true
		end, next := p.endPosition, p.endOffset
		p.mu.Unlock()
		err := datasync(p.file)
		p.broker.syncs.Add(1)
		p.mu.Lock()
		p.syncing = false
		p.syncErr = err
		if err == nil {
			p.advanceHighWatermark(end, next)
		}
		p.syncDone.Broadcast()
	}
	return p.syncErr
}

// region is a run of whole batches in a partition's file.
type region struct {
	file          *os.File
	from, size    int64
	highWatermark int64
	outOfRange    bool
}

// fetch finds the batches from an offset on: at most maxBytes, but at least one
// batch if there is any.
func (p *partition) fetch(offset, maxBytes int64) region {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := region{file: p.file, highWatermark: p.highWatermark}
	if offset < 0 || offset > p.endOffset {
		r.outOfRange = true
		return r
	}
	if offset >= p.highWatermark || len(p.index) == 0 {
		return r
	}
	// first is the index of the batch that contains offset, and batchEnd(i) the position after batch i.
	first := sort.Search(len(p.index), func(i int) bool { return p.index[i].base > offset }) - 1
	r.from = p.index[first].position
	batchEnd := func(i int) int64 {
		if i+1 < len(p.index) {
			return p.index[i+1].position
		}
		return p.endPosition
	}
	// The first batch is returned whatever its size. extraBatches counts the following ones that are synced
	// and fit.
	extraBatches := sort.Search(len(p.index)-first-1, func(i int) bool {
		position := batchEnd(first + 1 + i)
		return position > p.syncedPosition || position-r.from > maxBytes
	})
	r.size = batchEnd(first+extraBatches) - r.from
	return r
}

// offsets returns the earliest and the latest offset.
func (p *partition) offsets() (earliest, latest int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return 0, p.highWatermark
}
