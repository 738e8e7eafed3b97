package link

// This file finds what the source's ACLs hide from the link. Listings omit that without an error.

import (
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// probeSuffix turns a prefix into a made-up name.
const probeSuffix = "-pawl-link-probe"

// findHiddenTopics reports the selected topics that the link may not describe, and patterns without a match.
func (s *topicSync) findHiddenTopics() error {
	// Only this list has the topics that ACLs hide.
	names, err := s.source.ListResources(kmsg.ConfigResourceTypeTopic)
	if isUnavailable(err) {
		names, err = s.guessHiddenTopics()
	}
	if err != nil {
		return err
	}
	visible := slices.DeleteFunc(sortedKeys(s.source.topics), isInternal)
	for _, pattern := range s.spec.Topics {
		if !slices.ContainsFunc(visible, compilePatterns(pattern).match) {
			s.note("pattern "+pattern, "matches no topic that the link can see on the source")
			names = append(names, pattern)
		}
	}
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		return s.source.topics[name] != nil || !s.wantsTopic(name) ||
			s.image.Released(s.link.ID, name) || metadata.ValidateTopicName(name) != nil
	})
	if len(names) == 0 {
		return nil
	}
	topics, err := s.source.topicsAt(s.source.Node, names...)
	for _, name := range sortedKeys(topics) {
		if isDenied(topics[name].Err) {
			s.block("topic "+name, missingRead)
		}
	}
	return err
}

// guessHiddenTopics blocks unless the link may describe a made-up name within each pattern, and within each prefix that
// an ACL denies. It returns the names in literal ACLs.
func (s *topicSync) guessHiddenTopics() (names []string, err error) {
	acls, _, err := clustermeta.ReadACLs(s.source.Admin)
	if err != nil && !isUnavailable(err) {
		return nil, err
	}
	probes := map[string]string{} // the prefixes, by the subject of a note
	for _, pattern := range orAll(s.spec.Topics) {
		if metadata.ValidateTopicName(pattern) != nil { // otherwise findHiddenTopics asks for that name
			probes["pattern "+pattern] = literalPrefix(pattern)
		}
	}
	for _, a := range acls {
		switch {
		case a.Resource != kmsg.ACLResourceTypeTopic:
		case isLiteral(a):
			names = append(names, a.Name)
		case a.Pattern == kmsg.ACLResourcePatternTypePrefixed && a.Permission == kmsg.ACLPermissionTypeDeny && s.wantsTopic(a.Name+probeSuffix):
			probes["prefix "+a.Name] = a.Name
		}
	}
	for _, subject := range sortedKeys(probes) {
		name := probes[subject] + probeSuffix
		topics, err := s.source.topicsAt(s.source.Node, name)
		if err != nil {
			return nil, err
		}
		if isDenied(topics[name].Err) {
			s.blockPromotion(subject, "may match topics that the source hides from the link: grant Describe there on all topics that begin with %q, "+
				"or give the exact names with `pawl link update %s --topic NAME`", probes[subject], s.link.Name)
		}
	}
	return names, nil
}

// findHiddenGroups blocks unless the source lists all groups, or the link may describe a name within each pattern.
func (s *groupSync) findHiddenGroups() error {
	if s.source.mayDescribe {
		return nil
	}
	s.note(partGroups, "without Describe on the source cluster, the link sees only the groups that it may describe")
	for _, pattern := range orAll(s.spec.Groups) {
		name := pattern
		if metadata.ValidateTopicName(pattern) != nil {
			name = literalPrefix(pattern) + probeSuffix
		}
		// A broker authorizes this before it checks that it is the coordinator.
		resp, err := kclient.Send[*kmsg.DescribeGroupsResponse](s.source.Client, s.source.Node, &kmsg.DescribeGroupsRequest{Groups: []string{name}})
		if err != nil {
			return err
		}
		if slices.ContainsFunc(resp.Groups, func(g kmsg.DescribeGroupsResponseGroup) bool { return isDenied(kerr.ErrorForCode(g.ErrorCode)) }) {
			s.blockPromotion("pattern "+pattern, "may match groups that the source hides from the link: grant Describe there on the cluster and the groups, "+
				"or give the exact names with `pawl link update %s --group NAME`", s.link.Name)
		}
	}
	return nil
}

func orAll(patterns []string) []string {
	if len(patterns) == 0 {
		return []string{".*"}
	}
	return patterns
}

func literalPrefix(pattern string) (prefix string) {
	if re, err := regexp.Compile(pattern); err == nil {
		prefix, _ = re.LiteralPrefix()
	}
	return prefix
}
