package clusterfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

// cluster sends all requests to one broker, so that its view of the metadata never goes back.
type cluster struct {
	kclient.Admin
	// controller gets the changes of topics and users instead, which with ZooKeeper no other broker accepts.
	controller    kclient.Admin
	timeoutMillis int32
	// login tries a password on a new connection.
	login func(m kadm.ScramMechanism, user, password string) error
}

func send[Resp kmsg.Response](c *cluster, req kmsg.Request) (Resp, error) {
	return kclient.Send[Resp](c.Client, c.Node, req)
}

func sendToController[Resp kmsg.Response](c *cluster, req kmsg.Request) (Resp, error) {
	return kclient.Send[Resp](c.Client, c.controller.Node, req)
}

// askForOwners makes a pawl broker mark what its cluster links own.
type askForOwners struct{ kclient.Transport }

func (t askForOwners) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		linkwire.SetOwned(&r.UnknownTags)
	case *kmsg.DescribeConfigsRequest:
		linkwire.SetOwned(&r.UnknownTags)
	case *kmsg.DescribeACLsRequest:
		linkwire.SetOwned(&r.UnknownTags)
	case *kmsg.DescribeClientQuotasRequest:
		linkwire.SetOwned(&r.UnknownTags)
	}
	return t.Transport.Request(node, req)
}

type configEntry = kmsg.DescribeConfigsResponseResourceConfig

// snapshot is a cluster's spec, and what else a plan depends on.
type snapshot struct {
	spec
	operations int32 // the caller's on the cluster, as a bit set
	topicInfo  map[string]kmsg.MetadataResponseTopic
	brokers    []map[string]configEntry       // the settings of each; empty if the caller may not read them
	types      map[string]metadata.ConfigType // of every setting that was described
	scramKeys  map[credential]backupwire.Keys // only pawl reveals them
	// What a cluster link owns is never an extra. A setting has its own mark.
	mirrors    map[string]bool
	linkedACLs map[acl]bool
	warnings   []string
	uncovered  map[string]settings // the topics that no file covers, but which inherit the cluster's settings
}

func allows(operations int32, operation kmsg.ACLOperation) bool {
	return operations&(1<<operation) != 0
}

func isDenied(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && strings.HasSuffix(code.Message, "_AUTHORIZATION_FAILED")
}

// needs names the missing permission in an authorization error.
func needs(permission string, err error) error {
	if isDenied(err) {
		return fmt.Errorf("missing permission %s: %w", permission, err)
	}
	return err
}

// read returns the sections that want has. With whole, it fails if the caller sees only a part of them.
func (c *cluster) read(want spec, whole bool) (*snapshot, error) {
	s := &snapshot{types: map[string]metadata.ConfigType{}, mirrors: map[string]bool{}, linkedACLs: map[acl]bool{}}
	// A cluster-wide setting affects every topic.
	whole = whole || want.settings != nil
	err := c.readBrokers(s, whole)
	if err == nil && (want.topics != nil || want.settings != nil) {
		err = c.readTopics(s, keys(want.topics), whole)
	}
	if err == nil && want.groups != nil {
		err = c.readGroups(s, keys(want.groups))
	}
	if err == nil && want.quotas != nil {
		err = needs("DescribeConfigs on the cluster, to read quotas", c.readQuotas(s))
	}
	if err == nil && want.users != nil {
		hasPassword := slices.ContainsFunc(keys(want.users), func(name string) bool { return want.users[name].password != "" })
		err = needs("Describe on the cluster, to read users", c.readUsers(s, hasPassword && allows(s.operations, kmsg.ACLOperationAlter)))
	}
	if err == nil && want.acls != nil {
		err = needs("Describe on the cluster, to read ACLs", c.readACLs(s))
	}
	return s, err
}

// readSettings returns the settings of each resource that have the given source.
func (c *cluster) readSettings(s *snapshot, kind kmsg.ConfigResourceType, source metadata.ConfigSource, names ...string) (map[string]settings, error) {
	const synonyms = false
	resources, err := c.DescribeConfigs(kind, names, synonyms)
	all := map[string]settings{}
	for _, r := range resources {
		all[r.ResourceName] = settings{}
		for _, e := range r.Configs {
			s.types[e.Name] = metadata.ConfigType(e.ConfigType)
			if metadata.ConfigSource(e.Source) == source && e.Value != nil && !isSecret(e.Name) && clustermeta.IsPortable(e.Name) {
				all[r.ResourceName][e.Name] = setting{value: *e.Value, linked: linkwire.HasOwned(&e.UnknownTags)}
			}
		}
	}
	return all, err
}

func (c *cluster) readBrokers(s *snapshot, required bool) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := send[*kmsg.DescribeClusterResponse](c, req)
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 || len(resp.Brokers) == 0 {
		return cmp.Or(kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage), kclient.ErrIncomplete)
	}
	if c.Node == kclient.AnyNode {
		// Successive commands choose the same broker.
		c.Node = slices.MinFunc(resp.Brokers, func(a, b kmsg.DescribeClusterResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) }).NodeID
	}
	c.controller = c.Admin
	if slices.ContainsFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == resp.ControllerID }) {
		c.controller.Node = resp.ControllerID
	}
	s.operations = resp.ClusterAuthorizedOperations
	if !required && !allows(s.operations, kmsg.ACLOperationDescribeConfigs) {
		return nil
	}
	for _, b := range resp.Brokers {
		const synonyms = true
		resources, err := kclient.Admin{Client: c.Client, Node: b.NodeID}.DescribeConfigs(kmsg.ConfigResourceTypeBroker, []string{fmt.Sprint(b.NodeID)}, synonyms)
		if err != nil {
			return needs("DescribeConfigs on the cluster", err)
		}
		configs := map[string]configEntry{}
		for _, e := range resources[0].Configs {
			configs[e.Name] = e
		}
		s.brokers = append(s.brokers, configs)
	}
	if s.isPawl() {
		c.controller = c.Admin // which shows a change as soon as it has responded
	}
	if s.isPawl() && allows(s.operations, kmsg.ACLOperationAlterConfigs) {
		// A pawl broker responds to an empty change once its metadata has caught up.
		const validateOnly = true
		if err := c.AlterConfigs(kmsg.ConfigResourceTypeBroker, "", nil, validateOnly); err != nil {
			return fmt.Errorf("reach the controller: %w", err)
		}
	}
	defaults, err := c.readSettings(s, kmsg.ConfigResourceTypeBroker, metadata.FromEveryBroker, "")
	s.settings = defaults[""]
	return err
}

// readTopics reads the settings of the wanted topics, or of all.
func (c *cluster) readTopics(s *snapshot, wanted []string, all bool) error {
	if all {
		listed, err := c.ListResources(kmsg.ConfigResourceTypeTopic)
		if errors.Is(err, kerr.UnsupportedVersion) {
			s.warnings = append(s.warnings, "the broker cannot list the topics that ACLs hide from you, so any such topic is left out")
		} else if err != nil {
			return err
		}
		wanted = append(wanted, slices.DeleteFunc(listed, isInternal)...)
	}
	req := clustermeta.TopicsRequest()
	req.IncludeTopicAuthorizedOperations = true
	resp, err := send[*kmsg.MetadataResponse](c, req)
	if err != nil {
		return err
	}
	s.topics, s.topicInfo = map[string]topic{}, map[string]kmsg.MetadataResponseTopic{}
	var existing, uncovered []string
	slices.Sort(wanted)
	for _, entry := range resp.Topics {
		t := kclient.NewTopic(entry)
		if entry.IsInternal || isInternal(t.Name) {
			if all && !entry.IsInternal && !metadata.IsInternal(t.Name) {
				uncovered = append(uncovered, t.Name)
			}
			continue
		}
		if t.Err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, t.Err)
		}
		s.topicInfo[t.Name], s.mirrors[t.Name] = entry, linkwire.HasOwned(&entry.UnknownTags)
		if _, isWanted := slices.BinarySearch(wanted, t.Name); all || isWanted {
			existing = append(existing, t.Name)
		}
	}
	// Only a request by name tells a hidden topic from a missing one.
	absent, err := c.Topics(slices.DeleteFunc(wanted, func(name string) bool { return has(s.topicInfo, name) })...)
	if err != nil {
		return err
	}
	for _, name := range keys(absent) {
		if errors.Is(absent[name].Err, kerr.TopicAuthorizationFailed) {
			return needs("Describe on topic "+name, absent[name].Err)
		}
	}
	s.uncovered = map[string]settings{}
	described, _ := c.readSettings(s, kmsg.ConfigResourceTypeTopic, metadata.FromTopic, uncovered...) // or else they inherit everything
	for _, name := range uncovered {
		s.uncovered[name] = described[name]
	}
	own, err := c.readSettings(s, kmsg.ConfigResourceTypeTopic, metadata.FromTopic, existing...)
	var uneven []impact.Effect
	for _, name := range keys(s.topicInfo) {
		t := kclient.NewTopic(s.topicInfo[name])
		if t.Replication < t.MaxReplication && !t.FollowsSize && s.isPawl() { // Kafka also counts the replicas that a reassignment adds
			uneven = append(uneven, impact.Note(name, "the partitions of %s have %d to %d replicas, "+
				"which counts as replication %[3]d: to make them equal, run `pawl topic replicas %[1]s %[3]d`",
				name, t.Replication, t.MaxReplication))
			t.Replication = t.MaxReplication
		}
		s.topics[name] = topic{partitions: len(t.Leaders), replication: int(t.Replication), followsSize: t.FollowsSize, settings: own[name]}
	}
	s.warnings = append(s.warnings, impact.Summary(uneven)...)
	return needs("DescribeConfigs on the topic", err)
}

func (c *cluster) readGroups(s *snapshot, names []string) (err error) {
	if len(s.brokers) > 0 { // listing needs the same permission
		listed, err := c.ListResources(kmsg.ConfigResourceTypeGroupConfig)
		if errors.Is(err, kerr.UnsupportedVersion) {
			s.warnings = append(s.warnings, "the broker cannot list the groups that have settings, so only those in the file are read")
			if len(names) == 0 {
				return nil
			}
		} else if err != nil {
			return err
		}
		names = append(names, listed...)
	}
	slices.Sort(names)
	s.groups, err = c.readSettings(s, kmsg.ConfigResourceTypeGroupConfig, metadata.FromGroup, slices.Compact(names)...)
	maps.DeleteFunc(s.groups, func(_ string, own settings) bool { return len(own) == 0 })
	return needs("DescribeConfigs on the group", err)
}

func (c *cluster) readQuotas(s *snapshot) error {
	resp, err := send[*kmsg.DescribeClientQuotasResponse](c, kmsg.NewPtrDescribeClientQuotasRequest())
	if err != nil {
		return err
	}
	s.quotas = map[entity]settings{}
	for _, entry := range resp.Entries {
		var e entity
		for _, part := range entry.Entity {
			i := slices.Index(entityTypes[:], part.Type)
			if i < 0 || part.Name != nil && *part.Name == "" {
				return fmt.Errorf("the file cannot express the %s of one of the quotas: see pawl quota list", part.Type)
			}
			e[i] = *cmp.Or(part.Name, new(defaultEntity))
			if part.Name != nil && needsEscape(e[i]) {
				e[i] = `\` + e[i]
			}
		}
		s.quotas[e] = settings{}
		for _, v := range entry.Values {
			s.quotas[e][v.Key] = setting{value: formatRate(v.Value), linked: linkwire.HasOwned(&v.UnknownTags)}
		}
	}
	return kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

func (c *cluster) readUsers(s *snapshot, withKeys bool) error {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	if withKeys {
		backupwire.ExportKeys.Set(&req.UnknownTags)
	}
	resp, err := send[*kmsg.DescribeUserSCRAMCredentialsResponse](c, req)
	if err != nil {
		return err
	}
	if withKeys && resp.ErrorCode != 0 { // the feature level may be too low
		return c.readUsers(s, false)
	}
	s.users, s.scramKeys = map[string]user{}, map[credential]backupwire.Keys{}
	for _, r := range resp.Results {
		s.users[r.User] = user{mechanisms: map[kadm.ScramMechanism]int{}}
		for _, info := range r.CredentialInfos {
			m := kadm.ScramMechanism(info.Mechanism)
			s.users[r.User].mechanisms[m] = int(info.Iterations)
			if revealed, ok := backupwire.KeysOf(&info.UnknownTags); ok {
				s.scramKeys[credential{r.User, m}] = revealed
			}
		}
	}
	return kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

// readACLs leaves s.acls nil if the cluster has no authorizer.
func (c *cluster) readACLs(s *snapshot) error {
	resources, err := c.DescribeACLs()
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	s.acls = map[acl]int{}
	for _, r := range resources {
		for _, a := range r.ACLs {
			entry := acl{a.Principal, a.Host, r.ResourceName, r.ResourceType, r.ResourcePatternType, a.Operation, a.PermissionType}
			s.acls[entry], s.linkedACLs[entry] = 0, linkwire.HasOwned(&a.UnknownTags)
		}
	}
	return err
}

func (s *snapshot) isPawl() bool { return len(s.brokers) > 0 && has(s.brokers[0], "pawl.flush") }

// everyBroker reports whether a setting is known to satisfy ok on all brokers.
func (s *snapshot) everyBroker(name string, ok func(value string) bool) bool {
	return len(s.brokers) > 0 && !slices.ContainsFunc(s.brokers, func(b map[string]configEntry) bool { return b[name].Value == nil || !ok(*b[name].Value) })
}
