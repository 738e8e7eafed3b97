package group

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file selects a classic group's protocol (its assignor) and decodes the members' subscriptions.

// consumerProtocolType is the protocol type of consumers. The coordinator decodes their
// protocol metadata; that of other protocol types is opaque.
const consumerProtocolType = "consumer"

// uniqueProtocols keeps the first protocol of each name. It modifies its argument.
func uniqueProtocols(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	seen := make(map[string]struct{}, len(protocols))
	return slices.DeleteFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		_, duplicate := seen[p.Name]
		seen[p.Name] = struct{}{}
		return duplicate
	})
}

// cloneProtocols returns a deep copy, because the original shares the buffer of the whole
// request.
func cloneProtocols(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	clones := make([]kmsg.JoinGroupRequestProtocol, len(protocols))
	for i, p := range protocols {
		clones[i] = kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)}
	}
	return clones
}

func sameProtocols(a, b []kmsg.JoinGroupRequestProtocol) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Name != b[i].Name || !bytes.Equal(a[i].Metadata, b[i].Metadata) {
			return false
		}
	}
	return true
}

// countProtocols adds delta to the count of each of the protocols.
func (g *classicGroup) countProtocols(protocols []kmsg.JoinGroupRequestProtocol, delta int) {
	for _, p := range protocols {
		g.protocolCounts[p.Name] += delta
		if g.protocolCounts[p.Name] == 0 {
			delete(g.protocolCounts, p.Name)
		}
	}
}

// supportsProtocols reports whether a client with these protocols may join: at least one of
// them must be supported by every member.
func (g *classicGroup) supportsProtocols(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if protocolType == "" || len(protocols) == 0 {
		return false
	}
	if len(g.members) == 0 {
		return true
	}
	if protocolType != g.protocolType {
		return false
	}
	for _, p := range protocols {
		if g.protocolCounts[p.Name] == len(g.members) {
			return true
		}
	}
	return false
}

// selectProtocol holds a vote among the protocols that all members support. Each member votes
// for the one that it prefers, and the first member's preference breaks a tie.
func (g *classicGroup) selectProtocol() string {
	votes := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if g.protocolCounts[p.Name] == len(g.members) {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, p := range g.members[0].protocols {
		if votes[p.Name] > votes[best] {
			best = p.Name
		}
	}
	return best
}

// protocolMetadata returns the member's metadata for a protocol, or nil.
func (m *classicMember) protocolMetadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

// updateSubscribedTopics sets g.subscribedTopics from the members' subscriptions, or to nil if one cannot
// be decoded.
func (g *classicGroup) updateSubscribedTopics() {
	g.subscribedTopics = nil
	if g.protocolType != consumerProtocolType {
		return
	}
	topics := map[string]struct{}{}
	for _, m := range g.members {
		ok := eachTopic(m.protocolMetadata(g.protocol), func(name []byte) {
			if _, known := topics[string(name)]; !known {
				topics[string(name)] = struct{}{}
			}
		})
		if !ok {
			return
		}
	}
	g.subscribedTopics = topics
}

// eachTopic calls visit for each topic of an encoded consumer subscription, and reports whether it
// could be decoded. It reads only the prefix that all versions share.
//
// Source: ConsumerProtocolSubscription.json.
func eachTopic(b []byte, visit func(name []byte)) bool {
	// The prefix is an int16 version and an int32 topic count, neither of them negative. Each topic follows
	// as an int16 length and its name.
	const versionBytes, countBytes, lengthBytes = 2, 4, 2
	if len(b) < versionBytes+countBytes {
		return false
	}
	version := int16(binary.BigEndian.Uint16(b))
	count := binary.BigEndian.Uint32(b[versionBytes:])
	if version < 0 || count > math.MaxInt32 {
		return false
	}
	b = b[versionBytes+countBytes:]
	for range count {
		if len(b) < lengthBytes {
			return false
		}
		size := int(binary.BigEndian.Uint16(b))
		b = b[lengthBytes:]
		if size > len(b) {
			return false
		}
		visit(b[:size])
		b = b[size:]
	}
	return true
}

// sameTopics reports whether two subscriptions have the same topics, or either cannot be
// decoded. It ignores their other fields, which change with every generation.
func sameTopics(a, b []byte) bool {
	// topics has the topics of a. The value is whether b has the topic too.
	topics := map[string]bool{}
	if !eachTopic(a, func(name []byte) { topics[string(name)] = false }) {
		return true
	}
	same := true
	ok := eachTopic(b, func(name []byte) {
		if _, known := topics[string(name)]; !known {
			same = false
			return
		}
		topics[string(name)] = true
	})
	for _, inBoth := range topics { //pawl:unordered each must be in both
		same = same && inBoth
	}
	return same || !ok
}

// hasRevokedPartitions reports whether a member joined its generation owning a partition that
// it was then not assigned. Such a partition stays unassigned until the member rejoins without
// it.
//
// Source: KIP-429.
func hasRevokedPartitions(subscription, assignment []byte) bool {
	sub := kmsg.NewConsumerMemberMetadata()
	if err := sub.ReadFrom(subscription); err != nil {
		return false
	}
	decoded := kmsg.NewConsumerMemberAssignment()
	if len(assignment) > 0 {
		if err := decoded.ReadFrom(assignment); err != nil {
			return false
		}
	}
	assigned := map[string][]int32{}
	for _, t := range decoded.Topics {
		assigned[t.Topic] = append(assigned[t.Topic], t.Partitions...)
	}
	for _, t := range sub.OwnedPartitions {
		for _, p := range t.Partitions {
			if !slices.Contains(assigned[t.Topic], p) {
				return true
			}
		}
	}
	return false
}
