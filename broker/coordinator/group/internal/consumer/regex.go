package consumer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/wire"
)

// resolvedRegex holds the topics that match a subscribed regular expression.
type resolvedRegex struct {
	topics    []string // sorted
	version   int64    // the offset of the metadata image
	timestamp int64    // when it was resolved, in Unix milliseconds
}

// regexRefreshInterval is the minimum time between refreshes of a group's regular expressions.
// Kafka: REGEX_BATCH_REFRESH_MIN_INTERVAL_MS.
const regexRefreshInterval = 10 * time.Second

// topicMatcher returns a function that reports whether an RE2 expression matches a whole topic name.
// It adds no anchors to the text, because that can make a valid expression invalid, as with `\Qa`.
func topicMatcher(regex string) (func(string) bool, error) {
	re, err := regexp.Compile(regex)
	if err != nil {
		return nil, fmt.Errorf("%w: `%s`: %w", wire.ErrInvalidRegex, regex, err)
	}
	re.Longest()
	return func(name string) bool { return re.FindString(name) == name }, nil
}

// resolveRegex matches an expression against every topic, and appends a record if the result
// has changed. As in Kafka, the whole group shares the result, which has only the topics that
// the requesting member may describe.
func (u *memberUpdate) resolveRegex(regex string) error {
	matches, err := topicMatcher(regex)
	if err != nil {
		return err
	}
	u.group.nextRegexRefresh = u.at.Now.Add(regexRefreshInterval)
	resolved := &resolvedRegex{version: int64(u.shard.Image.Offset()), timestamp: int64(u.at.Time())}
	for topic := range u.shard.Image.Topics() {
		if !matches(topic.Name) {
			continue
		}
		if u.shard.Config.MayDescribe == nil || u.shard.Config.MayDescribe(*u.client, topic.Name) {
			resolved.topics = append(resolved.topics, topic.Name)
		}
	}
	if old := u.lookupRegex(regex); old == nil || !slices.Equal(old.topics, resolved.topics) {
		u.writeRegexRecord(regex, resolved)
	}
	return nil
}

// writeRegexRecord appends the record of an expression, or its tombstone if resolved is nil.
func (u *memberUpdate) writeRegexRecord(regex string, resolved *resolvedRegex) {
	if u.resolvedRegexes == nil {
		u.resolvedRegexes = map[string]*resolvedRegex{}
	}
	u.resolvedRegexes[regex] = resolved
	var value []byte
	if resolved != nil {
		value = resolved.encode()
	}
	u.group.Write(format.ConsumerRegex, regex, value, u.out)
}

// releaseRegex handles a member that the update overwrites, which happens if a static member returns with
// that member's id. It tombstones the displaced member's expression, unless another member subscribes to it
// after the update.
func (u *memberUpdate) releaseRegex(displaced *member) {
	regex := displaced.regex
	if regex != "" && !slices.ContainsFunc(u.membersAfter(), func(m *member) bool { return m.regex == regex }) {
		u.writeRegexRecord(regex, nil)
	}
}

// lookupRegex returns the latest resolution of an expression, including those of this update, or
// nil.
func (u *memberUpdate) lookupRegex(regex string) *resolvedRegex {
	if resolved, ok := u.resolvedRegexes[regex]; ok {
		return resolved
	}
	return u.group.resolvedRegexes[regex]
}

// refreshRegexes resolves the group's expressions again if they are stale and
// regexRefreshInterval has passed. It reports whether any result changed.
func (u *memberUpdate) refreshRegexes() (changed bool) {
	g := u.group
	if !g.regexesStale || u.at.Now < g.nextRegexRefresh {
		return false
	}
	// With ACLs, matching needs the identity of a client, which a classic member's JoinGroup does not
	// supply.
	if u.client == nil && u.shard.Config.MayDescribe != nil {
		return false
	}
	g.regexesStale = false
	for _, regex := range slices.Sorted(maps.Keys(g.resolvedRegexes)) {
		if u.lookupRegex(regex) == nil {
			continue // this update tombstoned it
		}
		// resolveRegex appends a record only if the result has changed.
		recordsBefore := len(u.out.Records)
		if err := u.resolveRegex(regex); err == nil && len(u.out.Records) > recordsBefore {
			changed = true
		}
	}
	return changed
}
