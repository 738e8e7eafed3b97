package group

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
)

// This file resolves the regular expressions that members subscribe with into topic names. The group stores
// one result per expression, as a record. It is computed when the first member subscribes with the
// expression, and tombstoned with the last subscriber. A change of the topics or the ACLs marks the results
// as stale (regexesStale), and a later request computes them again.
//
// The work is part of a memberUpdate u, which computes the records for one member's request. The group
// changes only when those are replayed, so until then the new results are in u.resolvedRegexes.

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
	resolved := &resolvedRegex{version: int64(u.shard.image.Offset()), timestamp: int64(u.at.Time())}
	for topic := range u.shard.image.Topics() {
		if !matches(topic.Name) {
			continue
		}
		if u.shard.cfg.MayDescribe == nil || u.shard.cfg.MayDescribe(*u.client, topic.Name) {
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
	k := consumerKey{regexKey, u.group.id, regex}
	if resolved == nil {
		u.appendRecord(k.tombstone())
	} else {
		u.appendRecord(k.record(resolved.encode()))
	}
}

// releaseRegex handles a member that the update overwrites, which happens if a static member returns with
// that member's id. It tombstones the displaced member's expression, unless another member subscribes to it
// after the update.
func (u *memberUpdate) releaseRegex(displaced *consumerMember) {
	regex := displaced.regex
	if regex != "" && !slices.ContainsFunc(u.membersAfter(), func(m *consumerMember) bool { return m.regex == regex }) {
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
	if u.client == nil && u.shard.cfg.MayDescribe != nil {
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

// aclsChanged marks the resolved expressions of all groups as stale, because the ACLs decide which topics
// an expression may match.
func (t *consumerGroups) aclsChanged() {
	for _, g := range *t { //pawl:unordered each group is marked alone
		if len(g.resolvedRegexes) > 0 {
			g.regexesStale = true
		}
	}
}
