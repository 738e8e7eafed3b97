package recording

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/access/secret"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file keeps secrets and user records out of a recording, which holds a node's events and a checksum of each of
// its outputs. Secrets are replaced by zeros, both in events and before outputs are checksummed. Nothing that the node
// does depends on the content of salts, salted passwords and keys, so a replay gives the same checksums.

// appendRedacted encodes a message without its credentials.
func appendRedacted(b []byte, m message) []byte {
	switch m := m.(type) {
	case *wire.QuorumMessages: // metadata log entries may hold SCRAM credentials
		return secret.Redact(m.AppendTo(b))
	case *wire.Repair: // carries user records, which are never recorded
		redacted := *m
		redacted.Copy.Batches = make([]byte, len(m.Copy.Batches))
		return redacted.AppendTo(b)
	case *kmsg.ProduceRequest: // the dead letters that a node sends are user records too
		redacted := *m
		redacted.Topics = cloneAndEdit(m.Topics, func(t *kmsg.ProduceRequestTopic) {
			t.Partitions = cloneAndEdit(t.Partitions, func(p *kmsg.ProduceRequestTopicPartition) {
				if p.Records != nil {
					p.Records = make([]byte, len(p.Records))
				}
			})
		})
		return redacted.AppendTo(b)
	case *kmsg.ProduceResponse: // the reason why a record is invalid may quote it
		redacted := *m
		redacted.Topics = cloneAndEdit(m.Topics, func(t *kmsg.ProduceResponseTopic) {
			t.Partitions = cloneAndEdit(t.Partitions, redactReasons)
		})
		return redacted.AppendTo(b)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		redacted := *m
		redacted.Upsertions = slices.Clone(m.Upsertions)
		for i := range redacted.Upsertions {
			u := &redacted.Upsertions[i]
			u.Salt = make([]byte, len(u.Salt))
			u.SaltedPassword = make([]byte, len(u.SaltedPassword))
		}
		return redacted.AppendTo(b)
	case *kmsg.DescribeUserSCRAMCredentialsResponse: // a backup gets the keys in tagged fields
		redacted := *m
		redacted.Results = cloneAndEdit(m.Results, func(r *kmsg.DescribeUserSCRAMCredentialsResponseResult) {
			r.CredentialInfos = cloneAndEdit(r.CredentialInfos, func(c *kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) {
				c.UnknownTags = kmsg.Tags{}
			})
		})
		return redacted.AppendTo(b)
	case *kmsg.AlterConfigsRequest:
		redacted := *m
		redacted.Resources = cloneAndEdit(m.Resources, func(r *kmsg.AlterConfigsRequestResource) {
			r.Configs = cloneAndEdit(r.Configs, func(c *kmsg.AlterConfigsRequestResourceConfig) {
				c.Value = redactSetting(c.Name, c.Value)
			})
		})
		return redacted.AppendTo(b)
	case *kmsg.IncrementalAlterConfigsRequest:
		redacted := *m
		redacted.Resources = cloneAndEdit(m.Resources, func(r *kmsg.IncrementalAlterConfigsRequestResource) {
			r.Configs = cloneAndEdit(r.Configs, func(c *kmsg.IncrementalAlterConfigsRequestResourceConfig) {
				c.Value = redactSetting(c.Name, c.Value)
			})
		})
		return redacted.AppendTo(b)
	case *kmsg.AlterPartitionAssignmentsRequest: // this and the next may carry the credentials of a link
		redacted := *m
		redacted.UnknownTags = linkwire.Redacted(&m.UnknownTags)
		return redacted.AppendTo(b)
	case *kmsg.DescribeLogDirsRequest:
		redacted := *m
		redacted.UnknownTags = linkwire.Redacted(&m.UnknownTags)
		return redacted.AppendTo(b)
	case *kmsg.EnvelopeRequest: // only ever an output
		// The forwarded request starts with its API key. It is zeroed as a whole, which is safe because an
		// output is only checksummed, never decoded.
		if len(m.RequestData) >= 2 && mayHaveSecrets(kmsg.Key(binary.BigEndian.Uint16(m.RequestData))) {
			redacted := *m
			redacted.RequestData = make([]byte, len(m.RequestData))
			return redacted.AppendTo(b)
		}
	}
	return m.AppendTo(b)
}

func redactReasons(p *kmsg.ProduceResponseTopicPartition) {
	if p.ErrorCode != kerr.InvalidRecord.Code {
		return
	}
	p.ErrorMessage = zeroed(p.ErrorMessage)
	p.ErrorRecords = cloneAndEdit(p.ErrorRecords, func(r *kmsg.ProduceResponseTopicPartitionErrorRecord) {
		r.ErrorMessage = zeroed(r.ErrorMessage)
	})
}

// zeroed returns as many zeros as text has bytes, or nil for nil.
func zeroed(text *string) *string {
	if text == nil {
		return nil
	}
	return new(string(make([]byte, len(*text))))
}

func mayHaveSecrets(key kmsg.Key) bool {
	return key == kmsg.AlterUserSCRAMCredentials || key == kmsg.AlterConfigs || key == kmsg.IncrementalAlterConfigs || key == kmsg.AlterPartitionAssignments
}

// cloneAndEdit returns a copy of list with edit applied to each element.
func cloneAndEdit[T any](list []T, edit func(*T)) []T {
	list = slices.Clone(list)
	for i := range list {
		edit(&list[i])
	}
	return list
}

// redactSetting hides the secrets that Kafka's operators set at run time, for example to
// rotate a key store. The controller decides on these settings by their names and lengths alone.
func redactSetting(name string, value *string) *string {
	if def := metadata.ListenerConfig(name); def != nil && !def.Sensitive { // the listener's name may contain any word
		return value
	}
	for _, part := range []string{"password", "secret", "jaas", "keystore.key", "certificate", "scram", "webhook", "alertmanager"} {
		if strings.Contains(name, part) {
			return zeroed(value)
		}
	}
	return value
}

// quorumRecord encodes a record of the metadata log without its credentials, or decodes one.
func (c *coder) quorumRecord(p *[]byte) {
	if !c.decoding {
		p = new(secret.Redact(*p))
	}
	c.bytes(p)
}

func redactConfig(cfg broker.Config) broker.Config {
	cfg.BootstrapUsers = slices.Clone(cfg.BootstrapUsers)
	for i, user := range cfg.BootstrapUsers {
		cfg.BootstrapUsers[i] = *user.Redacted()
	}
	return cfg
}
