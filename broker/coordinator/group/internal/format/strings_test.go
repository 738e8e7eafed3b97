package format

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
)

func TestStoredStringsOfAnyLengthSurviveRewrite(t *testing.T) {
	long := strings.Repeat("x", 1<<16)
	r := kbin.Reader{Src: AppendNullableString(AppendNullableString(AppendStrings(nil, []string{long}), &long), nil)}
	list, some, none := ReadStrings(&r), r.CompactNullableString(), r.CompactNullableString()
	if r.Complete() != nil || len(list) != 1 || list[0] != long || !EqualOptional(some, &long) || none != nil {
		t.Error("the strings have changed")
	}
}
