package storeclaim

import (
	"encoding/binary"
	"hash/crc32"
	"reflect"
	"testing"
)

func TestLineageOwnsOnlyItsHistory(t *testing.T) {
	copied := Lineage{}.Next(1, nil)
	original, stored := copied.Next(1, nil), []Claim{copied.Current()}
	for run := range uint64(100) { // elections during an outage of the store
		copied = ParseLineage(copied.Next(2+run, stored).String())
	}
	if !copied.Owns(stored[0]) || copied.Owns(original.Current()) || original.Owns(copied.Current()) || len(copied.Runs) > recentRuns+2 {
		t.Errorf("the original has %v, and the copy %v", original, copied)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`{"topics":[{"partitions":[{"start":3,"objects":"AAAA"}]}]}`)
	f.Add("0000000000000001-2 rolled-back")
	f.Fuzz(func(t *testing.T, text string) {
		if l := ParseLineage(text); !reflect.DeepEqual(ParseLineage(l.String()), l) {
			t.Errorf("%v changes in a round trip", l)
		}
		data := append(binary.BigEndian.AppendUint32([]byte(catalogMagic), crc32.Checksum([]byte(text), castagnoli)), text...)
		c, err := DecodeCatalog(data)
		if err != nil {
			return
		}
		for _, topic := range c.Topics {
			for i := range topic.Partitions {
				if log, err := topic.RemoteLog(i); err == nil && log.End() < log.Start {
					t.Errorf("%v is accepted", log)
				}
			}
		}
		data[len(data)/2] ^= 1
		if _, err := DecodeCatalog(data); err == nil {
			t.Error("a changed catalog is accepted")
		}
	})
}
