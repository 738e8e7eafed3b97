package api

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sameAsKafka replaces the versions in a row of APIs that are advertised but disabled.
const sameAsKafka = "as in Kafka"

func TestCompatibilityPageListsEveryClientAPI(t *testing.T) {
	documented := documentedVersions(t)
	for a := range All() {
		if a.Client == nil {
			continue
		}
		want := fmt.Sprintf("%d-%d", a.Client.Min, a.Client.Max)
		if a.Client.Min == a.Client.Max {
			want = fmt.Sprint(a.Client.Min)
		}
		if got := documented[a.Key]; got != want && got != sameAsKafka {
			t.Errorf("%s (%d) has versions %q in docs/reference/compatibility.md, want %s", a.Key.Name(), a.Key, got, want)
		}
		delete(documented, a.Key)
	}
	for key := range documented {
		t.Errorf("docs/reference/compatibility.md lists %s (%d), which is not served", key.Name(), key)
	}
}

// documentedVersions reads the table of APIs, whose first column has keys and ranges of keys.
func documentedVersions(t *testing.T) map[kmsg.Key]string {
	page, err := os.ReadFile("../../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	versions := map[kmsg.Key]string{}
	for _, row := range regexp.MustCompile(`(?m)^\| ([0-9][0-9, -]*) \| [^|]+ \| ([^|]+) \|`).FindAllStringSubmatch(string(page), -1) {
		for keys := range strings.SplitSeq(row[1], ", ") {
			bounds := strings.Split(keys, "-")
			first, _ := strconv.Atoi(bounds[0])
			last, _ := strconv.Atoi(bounds[len(bounds)-1])
			for key := first; key <= last; key++ {
				versions[kmsg.Key(key)] = row[2]
			}
		}
	}
	return versions
}
