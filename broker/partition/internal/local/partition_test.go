package local

import (
	"reflect"
	"testing"
)

func TestPartitionStaysInItsSizeClass(t *testing.T) {
	if size := reflect.TypeFor[Partition]().Size(); size > 288 {
		t.Errorf("a Partition has %d bytes, want at most 288: move a field to ColdState", size)
	}
}
