//go:build containers && linux

package containers

import (
	"fmt"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
)

type position struct {
	partition int32
	offset    int64
}

// ledger counts the deliveries of each record to each client.
type ledger struct {
	mu       sync.Mutex
	byClient map[string]deliveries
}

type deliveries map[position]int

func (l *ledger) add(client string, at position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byClient[client] == nil {
		l.byClient[client] = deliveries{}
	}
	l.byClient[client][at]++
}

func (l *ledger) of(client string) deliveries {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.byClient[client])
}

func (d deliveries) repeats() (total int) {
	for _, count := range d {
		total += count - 1
	}
	return total
}

// cover returns an error unless a consumer has got all that it asked for below the end offsets. A distant one need not
// have reached them, but must have skipped nothing.
func (d deliveries) cover(h habit, ends map[int32]kadm.ListedOffset) error {
	for partition, end := range ends {
		first, next := end.Offset, int64(0)
		for at := range d {
			if at.partition == partition {
				first, next = min(first, at.offset), max(next, at.offset+1)
			}
		}
		if !h.startsAtEnd() {
			first = 0
		}
		if !h.distant {
			next = end.Offset
		}
		for offset := first; offset < next; offset++ {
			if d[position{partition, offset}] == 0 {
				return fmt.Errorf("%s lacks offset %d of %s/%d", h.name, offset, h.topic, partition)
			}
		}
	}
	return nil
}
