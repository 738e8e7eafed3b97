package differential

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Report is the result of comparing pawl with Kafka. Each suite runs sequences, seeded series of requests that go to
// both brokers. A difference between their responses is known if a Rule explains it, and is otherwise a failure.
type Report struct {
	advertised map[kmsg.Key]kmsg.ApiVersionsResponseApiKey // the versions that pawl advertises
	suites     []suiteTotals

	mu          sync.Mutex
	apis        map[kmsg.Key]*apiTotals
	ruleHits    map[string]int      // by rule name: the differences that it has explained
	unexplained map[string]*finding // by field and kind of values
	errors      []string
	retries     []string // the sequences that ran again because Kafka stalled
}

type suiteTotals struct {
	name                string
	sequences, requests int64
	elapsed             time.Duration
}

type apiTotals struct {
	requests, successes int
	versions            map[int16]bool
}

// finding groups similar differences. Its example is the one with the shortest request.
type finding struct {
	count    int
	versions map[int16]bool
	sequence string
	request  string
	example  Difference
}

func newReport(served []kmsg.ApiVersionsResponseApiKey, rules []Rule) *Report {
	r := &Report{
		advertised: map[kmsg.Key]kmsg.ApiVersionsResponseApiKey{}, apis: map[kmsg.Key]*apiTotals{},
		ruleHits: map[string]int{}, unexplained: map[string]*finding{},
	}
	for _, api := range served {
		r.advertised[kmsg.Key(api.ApiKey)] = api
	}
	for _, rule := range rules {
		if !rule.Rare {
			// CoverageGaps reports the entries that stay 0, so rare rules get none in advance.
			r.ruleHits[rule.Name] = 0
		}
	}
	return r
}

func (r *Report) addRequest(req kmsg.Request, succeeded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := kmsg.Key(req.Key())
	if r.apis[key] == nil {
		r.apis[key] = &apiTotals{versions: map[int16]bool{}}
	}
	api := r.apis[key]
	api.requests++
	api.versions[req.GetVersion()] = true
	if succeeded {
		api.successes++
	}
}

func (r *Report) addKnown(rule string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ruleHits[rule]++
}

// variableText matches the parts of a value that differ between instances of one difference.
var variableText = regexp.MustCompile(`^\{.*|"[^"]+"|[0-9a-f]{32}|[1-9][0-9]*`)

// addUnexplained records a difference that no rule explains. Differences in one field share a finding if
// their values are the same apart from variableText.
func (r *Report) addUnexplained(sequence string, d Difference) {
	kind := d.Field + " " + variableText.ReplaceAllString(d.Kafka, "*") + " " + variableText.ReplaceAllString(d.Pawl, "*")
	request := describeRequest(d.Request)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unexplained[kind] == nil {
		r.unexplained[kind] = &finding{versions: map[int16]bool{}}
	}
	f := r.unexplained[kind]
	f.count++
	f.versions[d.Request.GetVersion()] = true
	if f.request == "" || len(request) < len(f.request) {
		f.sequence = sequence
		f.request = request
		f.example = d
	}
}

func (r *Report) addError(message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errors = append(r.errors, message)
}

func (r *Report) addRetry(message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retries = append(r.retries, message)
}

func (r *Report) errorCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.errors)
}

// Failures describes the unexplained differences and the sequences that could not finish.
func (r *Report) Failures() []string {
	failures := slices.Clone(r.errors)
	for _, kind := range slices.Sorted(maps.Keys(r.unexplained)) {
		failures = append(failures, r.unexplained[kind].describe())
	}
	return failures
}

// describe formats the finding with its example. It truncates long values.
func (f *finding) describe() string {
	d := f.example
	return fmt.Sprintf("%s %.100q: Kafka %.300s, pawl %.300s\n", d.Field, d.Keys, d.Kafka, d.Pawl) +
		fmt.Sprintf("%d times in versions %v, as in sequence %s\n", f.count, slices.Sorted(maps.Keys(f.versions)), f.sequence) +
		fmt.Sprintf("request %.1500s\nKafka   %.700s\npawl    %.700s", f.request, Format(d.KafkaResponse), Format(d.PawlResponse))
}

// CoverageGaps describes what a full run must not leave: advertised versions that were never compared,
// and rules that explained nothing.
func (r *Report) CoverageGaps() (gaps []string) {
	for _, key := range slices.Sorted(maps.Keys(r.advertised)) {
		var missing []int16
		for version := r.advertised[key].MinVersion; version <= r.advertised[key].MaxVersion; version++ {
			if r.apis[key] == nil || !r.apis[key].versions[version] {
				missing = append(missing, version)
			}
		}
		if missing != nil {
			gaps = append(gaps, fmt.Sprintf("%s was never compared in versions %v", key.Name(), missing))
		}
	}
	for _, rule := range slices.Sorted(maps.Keys(r.ruleHits)) {
		if r.ruleHits[rule] == 0 {
			gaps = append(gaps, fmt.Sprintf("rule %s explained no difference", rule))
		}
	}
	return gaps
}

// String returns the totals by suite, API and rule.
func (r *Report) String() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "suite\tsequences\trequests\ttime")
	for _, s := range r.suites {
		fmt.Fprintf(w, "%s\t%d\t%d\t%v\n", s.name, s.sequences, s.requests, s.elapsed.Round(time.Second))
	}
	fmt.Fprintln(w, "\nAPI\tversions\trequests\twith a success")
	total := 0
	for _, key := range slices.Sorted(maps.Keys(r.apis)) {
		api := r.apis[key]
		total += api.requests
		fmt.Fprintf(w, "%s\t%d\t%d\t%d%%\n", key.Name(), len(api.versions), api.requests, 100*api.successes/api.requests)
	}
	fmt.Fprintln(w, "\nknown difference\tfields")
	for _, rule := range slices.Sorted(maps.Keys(r.ruleHits)) {
		if hits := r.ruleHits[rule]; hits > 0 {
			fmt.Fprintf(w, "%s\t%d\n", rule, hits)
		}
	}
	fmt.Fprintf(w, "\n%d requests compared, %d kinds of unexplained difference\n", total, len(r.unexplained))
	for _, repeat := range r.retries {
		fmt.Fprintln(w, repeat)
	}
	w.Flush()
	return text.String()
}
