package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/aclcheck"
)

// This file turns the flags of `pawl acl` into ACLs to create, or into filters for listing and deleting.

// acl is an ACL or a filter of ACLs. In a filter, an empty string or ANY matches everything.
type acl struct {
	Principal    string                      `json:"principal"`
	Host         string                      `json:"host"`
	Permission   kmsg.ACLPermissionType      `json:"permission"`
	Operation    kmsg.ACLOperation           `json:"operation"`
	ResourceType kmsg.ACLResourceType        `json:"resource_type"`
	Pattern      kmsg.ACLResourcePatternType `json:"pattern_type"`
	Name         string                      `json:"resource_name"`
}

// sortACLs sorts acls in place and returns them without duplicates.
func sortACLs(acls []acl) []acl {
	slices.SortFunc(acls, func(a, b acl) int {
		return cmp.Or(
			cmp.Compare(a.Principal, b.Principal),
			cmp.Compare(a.ResourceType, b.ResourceType),
			cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Pattern, b.Pattern),
			cmp.Compare(a.Operation, b.Operation),
			cmp.Compare(a.Permission, b.Permission),
			cmp.Compare(a.Host, b.Host),
		)
	})
	return slices.Compact(acls)
}

// aclOperations lists, by resource type, the operations that --producer and --consumer stand for.
var aclOperations = map[kmsg.ACLResourceType]struct{ producer, consumer string }{
	kmsg.ACLResourceTypeTopic:           {"write describe create", "read describe"},
	kmsg.ACLResourceTypeGroup:           {"", "read"},
	kmsg.ACLResourceTypeTransactionalId: {"write describe", ""},
}

// aclFlags selects ACLs: every combination of its principals, hosts, resources and operations.
type aclFlags struct {
	principals, hosts, operations    []string
	topics, groups, transactionalIDs []string
	pattern                          string
	cluster, allow, deny             bool
	producer, consumer               bool
}

func (f *aclFlags) register(flags *pflag.FlagSet, patternHelp string) {
	// These are arrays rather than lists because a name may contain commas.
	flags.StringArrayVar(&f.principals, "principal", nil, "principal such as User:alice, or just alice; may be repeated")
	flags.StringArrayVar(&f.topics, "topic", nil, "topic name, or '*'; may be repeated")
	flags.StringArrayVar(&f.groups, "group", nil, "group id, or '*'; may be repeated")
	flags.StringArrayVar(&f.transactionalIDs, "transactional-id", nil, "transactional id, or '*'; may be repeated")
	flags.StringArrayVar(&f.hosts, "host", nil, "client IP address, CIDR range or '*'; may be repeated")
	flags.StringSliceVar(&f.operations, "operation", nil, "operations, such as read,describe or all")
	flags.BoolVar(&f.cluster, "cluster", false, "the cluster resource")
	flags.StringVar(&f.pattern, "pattern", "", patternHelp)
	flags.BoolVar(&f.allow, "allow", false, "ACLs that allow")
	flags.BoolVar(&f.deny, "deny", false, "ACLs that deny")
	flags.BoolVar(&f.producer, "producer", false, "write, describe and create on the topics; write and describe on the transactional ids")
	flags.BoolVar(&f.consumer, "consumer", false, "read and describe on the topics; read on the groups")
}

// filters returns the combinations, with wildcards for the flags that are not given.
func (f *aclFlags) filters() (filters []acl, err error) {
	// Reject empty values, because an unset shell variable must not widen a filter. --operation "" yields an
	// empty list that is not nil.
	hasEmptyName := slices.Contains(slices.Concat(f.principals, f.hosts, f.topics, f.groups, f.transactionalIDs), "")
	hasEmptyOperation := f.operations != nil && len(f.operations) == 0
	if hasEmptyName || hasEmptyOperation {
		return nil, Usage("a principal, host, operation or resource name is empty")
	}
	resources, err := f.resources()
	if err != nil {
		return nil, err
	}
	principals := slices.Clone(f.principals)
	for _, principal := range f.principals {
		if aclcheck.IsURI(principal) { // the bare form stays, to match an ACL that was stored so
			principals = append(principals, "User:"+principal)
		}
	}
	for _, filter := range resources {
		operations, err := f.operationsOn(filter.ResourceType)
		if err != nil {
			return nil, err
		}
		for _, principal := range orDefault(principals, "") {
			if principal != "" && !strings.Contains(principal, ":") {
				principal = "User:" + principal
			}
			for _, host := range orDefault(f.hosts, "") {
				for _, operation := range operations {
					filter.Principal, filter.Host, filter.Operation = principal, host, operation
					filters = append(filters, filter)
				}
			}
		}
	}
	return sortACLs(filters), nil
}

// resources returns one filter for each resource, with the pattern and permission set. If the flags name no
// resource, it returns a single filter that matches any.
func (f *aclFlags) resources() (resources []acl, err error) {
	base := acl{ResourceType: kmsg.ACLResourceTypeAny, Permission: kmsg.ACLPermissionTypeAny}
	if base.Pattern, err = kmsg.ParseACLResourcePatternType(cmp.Or(f.pattern, "any")); err != nil {
		return nil, Usage("--pattern %s: want literal, prefixed, match or any", f.pattern)
	}
	switch {
	case f.allow && f.deny:
		return nil, Usage("--allow and --deny cannot be combined")
	case f.allow:
		base.Permission = kmsg.ACLPermissionTypeAllow
	case f.deny:
		base.Permission = kmsg.ACLPermissionTypeDeny
	}
	add := func(kind kmsg.ACLResourceType, names ...string) {
		for _, name := range names {
			resource := base
			resource.ResourceType, resource.Name = kind, name
			resources = append(resources, resource)
		}
	}
	add(kmsg.ACLResourceTypeTopic, f.topics...)
	add(kmsg.ACLResourceTypeGroup, f.groups...)
	add(kmsg.ACLResourceTypeTransactionalId, f.transactionalIDs...)
	if f.cluster {
		add(kmsg.ACLResourceTypeCluster, "kafka-cluster") // Kafka's fixed name for this resource
	}
	return orDefault(resources, base), nil
}

// operationsOn returns the operations that --operation, --producer and --consumer select for a resource
// type, or ANY if none of those flags is given.
func (f *aclFlags) operationsOn(kind kmsg.ACLResourceType) (operations []kmsg.ACLOperation, err error) {
	names := slices.Clone(f.operations)
	if f.producer {
		names = append(names, strings.Fields(aclOperations[kind].producer)...)
	}
	if f.consumer {
		names = append(names, strings.Fields(aclOperations[kind].consumer)...)
	}
	if len(names) == 0 && (f.producer || f.consumer) {
		return nil, Usage("--producer applies to --topic and --transactional-id, and --consumer to --topic and --group")
	}
	for _, name := range names {
		operation, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return nil, Usage("--operation %s: want an operation such as read, write, describe or all", name)
		}
		operations = append(operations, operation)
	}
	return orDefault(operations, kmsg.ACLOperationAny), nil
}

// aclsToCreate returns the combinations as complete ACLs. It rejects those that could
// never apply, which a broker would store without complaint.
func (f aclFlags) aclsToCreate() ([]acl, error) {
	// Apply the defaults of a new ACL, to this copy of the flags. Any wildcard that is left in the filters
	// then stands for a missing flag.
	f.pattern = cmp.Or(f.pattern, "literal")
	f.hosts = orDefault(f.hosts, "*")
	f.allow = f.allow || !f.deny
	acls, err := f.filters()
	acls = slices.DeleteFunc(acls, func(entry acl) bool { return aclcheck.IsURI(entry.Principal) })
	for _, entry := range acls {
		switch {
		case entry.Principal == "":
			return nil, Usage("--principal is missing")
		case entry.ResourceType == kmsg.ACLResourceTypeAny:
			return nil, Usage("name a resource with --topic, --group, --transactional-id or --cluster")
		case entry.Operation == kmsg.ACLOperationAny:
			return nil, Usage("name the operations with --operation, --producer or --consumer")
		}
		creation := kmsg.CreateACLsRequestCreation{
			ResourceType: entry.ResourceType, ResourceName: entry.Name, ResourcePatternType: entry.Pattern,
			Principal: entry.Principal, Host: entry.Host, Operation: entry.Operation,
		}
		if err := aclcheck.Check(creation, "--"); err != nil {
			return nil, Usage("%v", err)
		}
	}
	return acls, err
}

func orDefault[T any](values []T, fallback T) []T {
	if len(values) == 0 {
		return []T{fallback}
	}
	return values
}
