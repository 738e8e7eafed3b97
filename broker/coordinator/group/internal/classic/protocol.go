package classic

import (
	"bytes"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerProtocolType is the protocol type of consumers. The coordinator decodes their
// protocol metadata; that of other protocol types is opaque.
const ConsumerProtocolType = "consumer"

// uniqueProtocols keeps the first protocol of each name. It modifies its argument.
func uniqueProtocols(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	seen := make(map[string]struct{}, len(protocols))
	return slices.DeleteFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		_, duplicate := seen[p.Name]
		seen[p.Name] = struct{}{}
		return duplicate
	})
}

// CloneProtocols returns a deep copy, because the original shares the buffer of the whole
// request.
func CloneProtocols(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	clones := make([]kmsg.JoinGroupRequestProtocol, len(protocols))
	for i, p := range protocols {
		clones[i] = kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)}
	}
	return clones
}

func SameProtocols(a, b []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(a, b, func(p, q kmsg.JoinGroupRequestProtocol) bool {
		return p.Name == q.Name && bytes.Equal(p.Metadata, q.Metadata)
	})
}

func (g *Group) countProtocols(protocols []kmsg.JoinGroupRequestProtocol, delta int) {
	for _, p := range protocols {
		g.protocolCounts[p.Name] += delta
		if g.protocolCounts[p.Name] == 0 {
			delete(g.protocolCounts, p.Name)
		}
	}
}

// supportsProtocols reports whether a client with these protocols may join: at least one of
// them must be supported by every member.
func (g *Group) supportsProtocols(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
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
func (g *Group) selectProtocol() string {
	votes := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.Protocols {
			if g.protocolCounts[p.Name] == len(g.members) {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, p := range g.members[0].Protocols {
		if votes[p.Name] > votes[best] {
			best = p.Name
		}
	}
	return best
}

func (m *member) protocolMetadata(protocol string) []byte {
	for _, p := range m.Protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

// updateSubscribedTopics sets g.subscribedTopics from the members' subscriptions, or to nil if one cannot
// be decoded.
func (g *Group) updateSubscribedTopics() {
	g.subscribedTopics = nil
	if g.protocolType != ConsumerProtocolType {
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
	r := kbin.Reader{Src: b}
	version, count := r.Int16(), r.Int32()
	if version < 0 || count < 0 {
		return false
	}
	for ; count > 0 && r.Ok(); count-- {
		if name := r.Span(int(r.Uint16())); r.Ok() {
			visit(name)
		}
	}
	return r.Ok()
}

// sameTopics reports whether two subscriptions have the same topics, or either cannot be
// decoded. It ignores their other fields, which change with every generation.
func sameTopics(a, b []byte) bool {
	inA, inB := map[string]bool{}, map[string]bool{}
	okA := eachTopic(a, func(name []byte) { inA[string(name)] = true })
	okB := eachTopic(b, func(name []byte) { inB[string(name)] = true })
	return !okA || !okB || maps.Equal(inA, inB)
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
	if len(assignment) > 0 && decoded.ReadFrom(assignment) != nil {
		return false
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
