package suites

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This file has the suite for client quotas. A d.Sequence sends the same random requests to Kafka and pawl, and
// compares the responses. A d.Rule permits a known difference, which docs/reference/compatibility.md explains under the rule's
// name. With Diverges it also ends the sequence, since the brokers' states then differ.
//
// d.Mostly(s, usual, others...) returns usual nine times in ten, and otherwise one of the others.

func init() {
	// The sequences run one at a time (Serial), because they all change the quotas of the default entities.
	register(d.Suite{Name: "quotas", Weight: 2, Serial: true, Run: administerQuotas, Rules: []d.Rule{
		{Name: "repeated-quota-entity", Field: "AlterClientQuotas.Entries*", When: repeatsQuotaEntity, Diverges: true},
	}})
}

// quotaEntity is the subject of a quota: a list of components, each with a type and a name. A nil name is
// the default entity of that type.
type quotaEntity = []kmsg.AlterClientQuotasRequestEntryEntity

var quotaKeys = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}

// repeatsQuotaEntity reports whether an entity occurs twice, or has two components of one type.
func repeatsQuotaEntity(diff d.Difference) bool {
	seen := map[string]bool{}
	for _, entry := range diff.Request.(*kmsg.AlterClientQuotasRequest).Entries {
		names := map[string]string{}
		for _, component := range entry.Entity {
			names[component.Type] = d.Format(component.Name)
		}
		if len(names) < len(entry.Entity) || seen[fmt.Sprint(names)] {
			return true
		}
		seen[fmt.Sprint(names)] = true
	}
	return false
}

// administerQuotas alters and describes client quotas with valid and invalid entities, keys and
// values.
func administerQuotas(s *d.Sequence) {
	s.Cleanup(func() { removeQuotas(s) })
	for range 100 {
		if s.Chance(50) {
			describeQuotas(s)
		} else {
			alterQuotas(s)
		}
	}
}

func describeQuotas(s *d.Sequence) {
	req := d.New[kmsg.DescribeClientQuotasRequest](s)
	req.Strict = s.Chance(50)
	req.Components = d.RandomSlice(s, 0, 2, func() kmsg.DescribeClientQuotasRequestComponent {
		// Match types 0 to 2 are valid. Only the exact match may have a name.
		c := kmsg.DescribeClientQuotasRequestComponent{
			EntityType: randomEntityType(s),
			MatchType:  kmsg.QuotasMatchType(d.Mostly(s, s.IntN(3), 3, -1)),
		}
		if c.MatchType == kmsg.QuotasMatchTypeExact || s.Chance(5) {
			c.Match = randomEntityName(s)
		}
		return c
	})
	s.Send(req)
}

func alterQuotas(s *d.Sequence) {
	randomOp := func() kmsg.AlterClientQuotasRequestEntryOp {
		return kmsg.AlterClientQuotasRequestEntryOp{
			Key:    d.Mostly(s, d.Pick(s, quotaKeys...), "connection_creation_rate", "", "unknown"),
			Remove: s.Chance(30),
			// Valid quotas are too high to throttle the test.
			Value: d.Mostly(s, d.Pick(s, 1e9, 2e9), 0, -1, 1e9+0.5, 1e18, 1e19, math.Inf(1)),
		}
	}
	req := d.New[kmsg.AlterClientQuotasRequest](s)
	req.ValidateOnly = s.Chance(20)
	req.Entries = d.RandomSlice(s, d.Mostly(s, 1, 0), d.Pick(s, 1, 1, 2), func() kmsg.AlterClientQuotasRequestEntry {
		entry := kmsg.AlterClientQuotasRequestEntry{Entity: randomQuotaEntity(s), Ops: d.RandomSlice(s, 0, 2, randomOp)}
		if len(entry.Ops) > 0 && s.Chance(20) {
			entry.Entity = quotaEntity{{Type: "ip", Name: d.Pick(s, nil, new("127.0.0.2"))}}
			entry.Ops[0].Key = "connection_creation_rate"
		}
		return entry
	})
	s.Send(req)
}

func randomQuotaEntity(s *d.Sequence) quotaEntity {
	entity := quotaEntity{{Type: randomEntityType(s), Name: randomEntityName(s)}}
	if entity[0].Type == "ip" {
		entity[0].Name = d.Pick(s, nil, new("")) // Kafka would resolve a host name
	}
	// Use a user with a second component or, sometimes, an entity without components.
	if s.Chance(30) {
		entity = quotaEntity{
			{Type: "user", Name: randomEntityName(s)},
			{Type: d.Mostly(s, "client-id", "user", "ip"), Name: randomEntityName(s)},
		}
		entity = entity[:d.Mostly(s, 2, 0)]
	}
	return entity
}

func randomEntityType(s *d.Sequence) string {
	return d.Mostly(s, d.Pick(s, "user", "client-id"), "ip", "", "unknown")
}

func randomEntityName(s *d.Sequence) *string {
	return d.Mostly(s, d.Pick(s, quotaNames(s)...), new(""))
}

// removeQuotas removes the quotas of every entity that a sequence can create.
func removeQuotas(s *d.Sequence) {
	req := &kmsg.AlterClientQuotasRequest{}
	remove := func(keys []string, entity quotaEntity) {
		entry := kmsg.AlterClientQuotasRequestEntry{Entity: entity}
		for _, key := range keys {
			entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: true})
		}
		req.Entries = append(req.Entries, entry)
	}
	remove([]string{"connection_creation_rate"}, quotaEntity{{Type: "ip"}})
	remove([]string{"connection_creation_rate"}, quotaEntity{{Type: "ip", Name: new("127.0.0.2")}})
	for _, name := range quotaNames(s) {
		remove(quotaKeys, quotaEntity{{Type: "user", Name: name}})
		remove(quotaKeys, quotaEntity{{Type: "client-id", Name: name}})
		for _, clientID := range quotaNames(s) {
			remove(quotaKeys, quotaEntity{{Type: "user", Name: name}, {Type: "client-id", Name: clientID}})
		}
	}
	s.SendUncompared(req)
}

// quotaNames returns the valid entity names of a sequence: a plain one, one with special characters, and
// the default.
func quotaNames(s *d.Sequence) []*string {
	return []*string{new(s.Name("a")), new(s.Name("b /é")), nil}
}
