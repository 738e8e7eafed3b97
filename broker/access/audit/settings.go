package audit

// This file describes changes to configs, ACLs, quotas and SCRAM credentials for the audit log. Each API has one
// function, which changes.go registers. It takes a request and its response, and calls add for each attempted change,
// with the resource's type and name, the error code and a description.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// secretWords mark the keys whose values are withheld even if they were accepted.
var secretWords = []string{"password", "secret", "jaas", "token", "key", "certificate", "url", "users"}

// formatSetting formats the change of one config key. It hides the value if the key looks secret, or if the
// change failed: a rejected value may be a secret under a mistyped key.
func formatSetting(name, operator string, value *string, code int16) string {
	looksSecret := slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(name, word) })
	if looksSecret || code != wire.CodeNone {
		return name + operator + "[hidden]"
	}
	return name + operator + stringOrEmpty(value)
}

type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

func (r configResource) typeName() string {
	if r.kind == kmsg.ConfigResourceTypeGroupConfig {
		return groupResource
	}
	return r.kind.String()
}

func alterConfigs(req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse, add addChangeFunc) {
	if req.ValidateOnly {
		return
	}
	codes := errorCodes[configResource]{}
	for _, r := range resp.Resources {
		codes.add(configResource{r.ResourceType, r.ResourceName}, r.ErrorCode)
	}
	for _, r := range req.Resources {
		resource := configResource{r.ResourceType, r.ResourceName}
		detail := []string{"replace"}
		for _, c := range r.Configs {
			detail = append(detail, formatSetting(c.Name, "=", c.Value, codes[resource]))
		}
		add(resource.typeName(), resource.name, codes[resource], strings.Join(detail, " "))
	}
}

// incrementalAlterConfigs reports each key as a separate change, so that the truncation of a long value
// cannot cut off other keys.
func incrementalAlterConfigs(req *kmsg.IncrementalAlterConfigsRequest, resp *kmsg.IncrementalAlterConfigsResponse, add addChangeFunc) {
	if req.ValidateOnly {
		return
	}
	codes := errorCodes[configResource]{}
	for _, r := range resp.Resources {
		codes.add(configResource{r.ResourceType, r.ResourceName}, r.ErrorCode)
	}
	for _, r := range req.Resources {
		resource := configResource{r.ResourceType, r.ResourceName}
		for _, c := range r.Configs {
			detail := "delete " + c.Name
			switch c.Op {
			case kmsg.IncrementalAlterConfigOpSet:
				detail = formatSetting(c.Name, "=", c.Value, codes[resource])
			case kmsg.IncrementalAlterConfigOpAppend:
				detail = formatSetting(c.Name, "+=", c.Value, codes[resource])
			case kmsg.IncrementalAlterConfigOpSubtract:
				detail = formatSetting(c.Name, "-=", c.Value, codes[resource])
			}
			add(resource.typeName(), resource.name, codes[resource], detail)
		}
	}
}

func aclDetail(permission kmsg.ACLPermissionType, op kmsg.ACLOperation, pattern kmsg.ACLResourcePatternType, host, principal string) string {
	return fmt.Sprintf("%s %s pattern=%s host=%s principal=%s", permission, op, pattern, host, principal)
}

func createACLs(req *kmsg.CreateACLsRequest, resp *kmsg.CreateACLsResponse, add addChangeFunc) {
	for i, c := range req.Creations[:min(len(req.Creations), len(resp.Results))] {
		detail := aclDetail(c.PermissionType, c.Operation, c.ResourcePatternType, c.Host, c.Principal)
		add(c.ResourceType.String(), c.ResourceName, resp.Results[i].ErrorCode, detail)
	}
}

// deleteACLs reports the ACLs that matched, or the filter if it failed.
func deleteACLs(req *kmsg.DeleteACLsRequest, resp *kmsg.DeleteACLsResponse, add addChangeFunc) {
	for i, f := range req.Filters[:min(len(req.Filters), len(resp.Results))] {
		if code := resp.Results[i].ErrorCode; code != wire.CodeNone {
			detail := aclDetail(f.PermissionType, f.Operation, f.ResourcePatternType, stringOrEmpty(f.Host), stringOrEmpty(f.Principal))
			add(f.ResourceType.String(), stringOrEmpty(f.ResourceName), code, detail)
		}
		for _, m := range resp.Results[i].MatchingACLs {
			detail := aclDetail(m.PermissionType, m.Operation, m.ResourcePatternType, m.Host, m.Principal)
			add(m.ResourceType.String(), m.ResourceName, m.ErrorCode, detail)
		}
	}
}

func alterQuotas(req *kmsg.AlterClientQuotasRequest, resp *kmsg.AlterClientQuotasResponse, add addChangeFunc) {
	if req.ValidateOnly {
		return
	}
	codes := errorCodes[string]{}
	for _, e := range resp.Entries {
		var entity quotaEntity
		for _, part := range e.Entity {
			entity.add(part.Type, part.Name)
		}
		codes.add(entity.String(), e.ErrorCode)
	}
	for _, e := range req.Entries {
		var entity quotaEntity
		for _, part := range e.Entity {
			entity.add(part.Type, part.Name)
		}
		for _, op := range e.Ops {
			detail := "delete " + op.Key
			if !op.Remove {
				detail = op.Key + "=" + strconv.FormatFloat(op.Value, 'f', -1, 64)
			}
			add("QUOTA", entity.String(), codes[entity.String()], detail)
		}
	}
}

// quotaEntity has the parts of an entity, such as user="alice".
type quotaEntity []string

func (e *quotaEntity) add(kind string, name *string) {
	part := kind + "=<default>"
	if name != nil {
		part = kind + "=" + strconv.Quote(*name)
	}
	*e = append(*e, part)
}

func (e quotaEntity) String() string { return strings.Join(slices.Sorted(slices.Values(e)), " ") }

func alterCredentials(req *kmsg.AlterUserSCRAMCredentialsRequest, resp *kmsg.AlterUserSCRAMCredentialsResponse, add addChangeFunc) {
	codes := errorCodes[string]{}
	for _, r := range resp.Results {
		codes.add(r.User, r.ErrorCode)
	}
	for _, d := range req.Deletions {
		add(userResource, d.Name, codes[d.Name], "delete "+metadata.SCRAMMechanism(d.Mechanism).String())
	}
	for _, u := range req.Upsertions {
		add(userResource, u.Name, codes[u.Name], "set "+metadata.SCRAMMechanism(u.Mechanism).String())
	}
}

// exportCredentials reports each user whose keys a backup has read.
func exportCredentials(req *kmsg.DescribeUserSCRAMCredentialsRequest, resp *kmsg.DescribeUserSCRAMCredentialsResponse, add addChangeFunc) {
	if backupwire.ExportKeys.In(&req.UnknownTags) {
		for _, r := range resp.Results {
			add(userResource, r.User, r.ErrorCode, "export keys")
		}
	}
}
