package mirroring

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func startWithACLs(t *testing.T) cluster {
	return start(t, 1, authorizer, "super.users=User:ANONYMOUS")
}

func TestACLsApplyOnlyToWhatIsMirrored(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "topic create payroll", "group seek app --topic orders --to 0", "group seek shared --topic orders --to 0",
		"acl create --principal reader --operation Read --topic * --group *", "acl create --principal snoop --operation Read --topic __ --pattern prefixed",
		"acl create --principal clerk --operation Read --topic payroll --deny", "acl create --principal shop --operation Write --transactional-id *")
	dest.expect(0, "link create old --topic orders.* --from "+source.Nodes[0].Addr, `reader ALLOW READ on TOPIC \*.*copied only for the mirrored`)
	dest.await(0, "acl list", "reader.*orders|orders.*reader", `\bapp\b`, "shared", "shop", "!snoop", "!clerk")
	dest.expect(0, "acl list --principal reader --json", `!"resource_name":"\*"`)

	// The cluster gets a topic of its own, with a group and perhaps producers.
	dest.run("topic create payroll", "group seek shared --topic payroll --to 0", "group seek local --topic payroll --to 0")
	source.run("topic create orders2")
	dest.await(0, "acl list", "orders2", `\bapp\b`, "!payroll", "!shared", "!local", "!shop")
	dest.await(0, "link status old", "shop.*producers of this cluster's own topics.*--all-access")

	dest.expect(0, "link update old --all-access", "User:reader gains .*READ.* on topic payroll.*group local", "User:snoop gains .*__consumer_offsets")
	dest.await(0, "acl list", "snoop", "clerk", "shop", "!orders")

	// A promoted topic keeps its access when the patterns are narrowed again.
	dest.run("link promote old --topic orders2", "link update old --all-access=false")
	dest.await(0, "acl list", "orders2", `orders\b`, "!snoop", "!clerk")
}

func useTransactionalID(t *testing.T, c cluster, id string) {
	producer := c.Client(kgo.TransactionalID(id))
	defer producer.Close()
	if _, _, err := producer.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestPrefixStaysUnlessItCoversOwnResources(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	const grant = "acl create --operation All --pattern prefixed --principal "
	source.run("topic create shop-orders", "topic create pay-in", "topic create log-a",
		grant+"shop --topic shop- --group shop- --transactional-id shop-",
		grant+"pay --topic pay- --group pay- --topic old-", grant+"log --topic log-",
		"acl create --deny --operation Delete --principal shop --topic *",
		"acl create --deny --operation Read --principal shop --topic shop-secret")
	dest.run("topic create pay-roll", "group seek pay-clerks --topic pay-roll --to 0",
		"cluster config --set pawl.trash.retention.ms=3600000", "topic create old-own", "topic delete old-own",
		"link create old --from "+source.Nodes[0].Addr)
	dest.await(0, "acl list --principal log", "PREFIXED")
	dest.await(0, "acl list --principal pay", "pay-in", "!PREFIXED")
	dest.await(0, "acl list --principal shop", "ALL +TOPIC +PREFIXED", "GROUP +PREFIXED", "_ID +PREFIXED",
		"DELETE +TOPIC +PREFIXED +shop-", "shop-secret", "!ALL +TOPIC +LITERAL")

	// Only an application that has moved here keeps a prefix under which a topic is created.
	dest.run("link promote old --topic shop-orders", "topic create shop-new", "topic create log-own")
	dest.await(0, "acl list --principal log", "log-a", "!PREFIXED")
	dest.expect(0, "acl list --principal shop", "ALL +TOPIC +PREFIXED")

	// A promoted topic follows neither a new prefix nor a revocation.
	source.run(grant+"late --topic shop-o", "acl delete --principal shop")
	dest.await(0, "acl list", "ALL +TOPIC +LITERAL +shop-orders", "!PREFIXED", "!late")
}

func TestRevokedPrefixDoesNotReturnAsLiterals(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create app-a", "acl create --operation Read --pattern prefixed --topic app- --principal bob --principal eve")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list --principal eve", "PREFIXED")
	dest.run("acl delete --principal eve", "topic create app-own")
	dest.await(0, "acl list --principal bob", "app-a", "!PREFIXED")
	dest.expect(0, "acl list", "!eve")
}

func TestDenialOnAnOwnTopicLastsAsLongAsTheKeptGrant(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	const create = "acl create --operation Read --pattern prefixed --principal "
	source.run("topic create app-a", "topic create app-b", create+"* --topic app-",
		create+"eve --deny --topic app-secret --topic app-unused")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list", "ALLOW +READ +TOPIC +PREFIXED", "app-secret", "app-unused")
	dest.run("link promote old --topic app-a", "topic create app-secret-x")
	source.run("acl delete --principal eve")
	dest.await(0, "acl list", "!app-unused")
	dest.expect(0, "acl list --principal eve", "app-secret")
}

func TestGrantsThatExistOnlyHereAreReported(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "acl create --principal kept --operation Read --topic *")
	dest.run("acl create --principal kept --principal revoked --operation Read --topic orders", "acl create --principal other --operation Read --topic payroll")
	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "note: acl User:revoked ALLOW READ on TOPIC orders: is granted only here", "!other")
	dest.await(0, "link status old", "revoked.*only here")
	dest.run("acl delete --principal revoked --operation Read --topic orders")
	dest.await(0, "link status old", "!only here")
}

func TestPruneLeavesWhatALinkOwns(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create listed --config cleanup.policy=compact", "topic create unlisted", "acl create --principal alice --operation Read --topic listed",
		"quota set --user alice consumer_byte_rate=1000000", "group config workers --set share.record.lock.duration.ms=20000")
	dest.run("topic create extra", "link create old --from "+source.Nodes[0].Addr)
	dest.await(0, "cluster export", "unlisted", "User:alice", "1000000", "20000")
	dest.run("link pause old", "topic config listed --set segment.ms=5000000")

	file := " --file " + writeFile(t, t.TempDir(), "cluster.yaml", "topics: {listed: {}}\ngroups: {}\nquotas: []\nacls: []\nend: true\n")
	dest.expect(0, "cluster apply --prune --yes"+file, "topic extra", "segment.ms", "!unlisted", "!cleanup.policy", "!alice", "!workers")
	dest.run("cluster diff" + file)

	// Nor does another tool expose the mirror to this cluster's defaults.
	dest.run("topic config listed --set cleanup.policy=compact,delete", "topic config listed --delete cleanup.policy")
	dest.expect(0, "topic config listed", "cleanup.policy +dynamic_topic_config") // empty, which deletes nothing
	dest.run("link resume old")
	dest.await(0, "topic config listed", `cleanup.policy +compact\s`)

	dest.run("link promote old")
	dest.expect(1, "cluster diff"+file, "unlisted", "cleanup.policy", "acl .*alice", "quota .*alice", "workers")
}

func TestDenialSparesALocalGroupThatHasNotCommitted(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "acl create --principal bob --deny --operation Read --group local --group unused")
	dest.run("topic create own")
	member := dest.Client(kgo.ConsumerGroup("local"), kgo.ConsumeTopics("own"), kgo.DisableAutoCommit())
	defer member.Close()
	dest.await(0, "group describe local", "Stable")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list", "unused", "!local")
}

func TestRevokedGrantIsReportedAfterThePromotion(t *testing.T) {
	t.Parallel()
	source, addr := startSecureSource(t)
	dest := start(t, 1)
	const grant = " --principal link --topic orders --operation Read,DescribeConfigs"
	source.run("topic create orders", "acl create"+grant, "acl create --principal link --cluster --group * --operation Describe,DescribeConfigs")
	dest.run("link create old --topic orders --skip acls,schemas --from "+addr+" --from-config "+writeFile(t, t.TempDir(), "link.properties", login("link", "s3cr3t")),
		"link promote old")
	source.run("acl delete" + grant)
	dest.await(0, "link status old", "lag unknown", "problem: topic orders: missing permission Read")
	source.run("acl create" + grant)
	dest.await(0, "link status old", "!problem")
}

func TestDeletedMirrorLeavesNoACLsToItsSuccessor(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create erased", "topic create trashed", "acl create --principal alice --operation Read --topic *",
		"acl create --principal bob --deny --operation Read --topic *")
	dest.run("acl create --principal carol --operation Read --topic erased", "link create old --from "+source.Nodes[0].Addr)
	dest.await(0, "topic list", "erased", "trashed")
	dest.run("link pause old")
	dest.expect(0, "topic delete erased", "grants that the link had copied")
	dest.expect(0, "acl list --topic erased", "carol", "!alice", "!bob")

	dest.run("cluster config --set pawl.trash.retention.ms=3600000", "topic delete trashed", "topic undelete trashed")
	dest.expect(0, "acl list --topic trashed", "bob", "!alice")
	dest.run("link resume old")
	dest.await(0, "acl list --topic trashed", "alice")
	dest.run("link pause old", "topic delete trashed", "topic create trashed")
	dest.expect(0, "acl list --topic trashed", "!alice", "!bob")
}

func TestDenialsEndWithTheLastMirrorOfTheirName(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create purged", "topic create expired", "topic create retaken", "acl create --principal bob --deny --operation Read --topic *")
	dest.run("cluster config --set pawl.trash.retention.ms=3600000", "link create old --from "+source.Nodes[0].Addr)
	dest.await(0, "topic list", "purged", "expired", "retaken")
	dest.run("topic delete retaken")
	dest.await(0, "topic list", "retaken")
	dest.run("link pause old", "topic purge retaken", "topic delete purged", "topic purge purged")
	dest.expect(0, "acl list --topic retaken", "bob")
	dest.expect(0, "acl list --topic purged", "!bob")
	dest.run("cluster config --set pawl.trash.retention.ms=1000", "topic delete expired")
	dest.await(0, "acl list --topic expired", "!bob")
}

func TestACLsThatAreNotCopiedBlockThePromotion(t *testing.T) {
	t.Parallel()
	source, dest, open := startWithACLs(t), startWithACLs(t), start(t, 1)
	const transactions = "acl create --principal shop --operation Write --transactional-id tx"
	source.run("topic create orders", "group seek shared --topic orders --to 0", transactions, "acl create --principal shop --operation Read --group *")
	create := "link create old --from " + source.Nodes[0].Addr

	open.expect(0, create, "acls: blocks the promotion: .*no authorizer")
	open.await(0, "cluster health", "differs from its source in acls")
	open.expect(1, "link promote old --timeout 1h", "problem: acls: not copied.*--skip acls")
	open.run("link update old --skip acls", "link promote old")

	dest.run("topic create own", "group seek shared --topic own --to 0")
	useTransactionalID(t, dest, "tx")
	dest.expect(0, create, "tx: blocks the promotion", "blocks the promotion: not copied for group shared")
	dest.await(1, "link promote old --timeout 1s", "problem: acl .* tx: not copied", "problem: acl .*not copied for group shared")
	dest.run(transactions, "acl create --principal shop --operation Read --group shared", "link promote old")
}

func TestWhatTheSourceMayHideBlocksThePromotion(t *testing.T) {
	t.Parallel()
	source, addr := startSecureSource(t)
	dest := startWithACLs(t)
	const grant = "acl create --principal link --operation Read,DescribeConfigs --topic "
	source.run("topic create orders-a", "topic create orders-b", "topic create orders-denied", grant+"orders-a", grant+"__pawl_schemas",
		"acl create --principal link --cluster --group * --operation Describe")
	login := writeFile(t, t.TempDir(), "link.properties", login("link", "s3cr3t"))
	dest.expect(0, "link create old --topic orders.* --skip quotas --from "+addr+" --from-config "+login, `pattern orders.\*: blocks the promotion`, "schemas: blocks the promotion")
	dest.await(1, "link promote old --timeout 1s", `problem: pattern .*begin with "orders"`, "problem: schemas: missing permission Read on topic _schemas")

	// The denial comes first, or the link could mirror that topic in between.
	source.run("acl create --principal link --deny --operation All --topic orders-denied", grant+"orders --pattern prefixed", grant+"_schemas")
	dest.await(0, "link status old", "problem: topic orders-denied: missing permission", "!problem: pattern", "!problem: schemas")
	dest.run("link update old --exclude-topic orders-denied")
	dest.await(0, "link promote old", "promoted 2 topics") // the link reports the excluded topic until it has applied the update
}

func TestUpdateKeepsOrNamesCopiedACLs(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "acl create --principal alice --operation Read --group app", "acl create --principal bob --operation Read --topic *")
	dest.run("link create old --all-access --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list", "alice", "bob")
	dest.run("link update old --all-access=false --exclude-group app")
	dest.await(0, "acl list", "orders")
	dest.run("link promote old --dry-run")
	dest.expect(0, "acl list", "alice")
	dest.run("link update old --all-access")
	dest.await(0, "acl list", "!orders")
	dest.expect(0, "link update old --all-access=false --dry-run", `bob ALLOW READ on TOPIC \*: is removed here`)
}

func TestExcludedGroupKeepsItsDenials(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "acl create --principal bob --operation Read --group app", "acl create --principal bob --deny --operation All --group *")
	dest.run("link create old --all-access --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list", "(?i)deny", "(?i)allow")
	dest.run("link update old --all-access=false --exclude-group app", "link promote old --dry-run")
	dest.await(0, "acl list", "(?im)^.*(deny.*app|app.*deny)")
}

func TestSourceMayAddADenialThatWasDeletedHere(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	const denial = " --principal bob --deny --operation Read --topic orders"
	source.run("topic create orders")
	dest.run("link create old --from "+source.Nodes[0].Addr, "acl create"+denial, "acl delete --principal bob")
	source.run("acl create" + denial)
	dest.await(0, "acl list", "bob")
}

func TestDeletedCopiesStayDeleted(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	const grants = " --principal alice --principal bob --operation Read --topic orders"
	source.run("topic create orders", "acl create"+grants, "quota set --user carol consumer_byte_rate=1000000")
	dest.run("acl create --principal bob --operation Read --topic orders", "link create old --from "+source.Nodes[0].Addr)
	dest.await(0, "cluster export", "alice", "carol")
	dest.run("acl delete"+grants, "quota delete --user carol consumer_byte_rate")
	dest.expect(0, "link promote old --dry-run", "alice.*bob.*deleted here", "carol.*deleted here")
	dest.expect(0, "cluster export", "!alice", "!bob", "!carol")
	dest.run("acl create" + grants)
	dest.expect(0, "link promote old", "!alice", "!bob")
}

func TestLocalDenialIsReported(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "group seek app --topic orders --to 0")
	dest.run("acl create --principal alice --deny --operation Read --topic orders --group app")
	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "DENY READ on GROUP app.*DENY READ on TOPIC orders: is denied only here")
}

func TestPromotionNamesACLChangesOnPromotedTopics(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "acl create --principal bob --principal kept --operation Read --topic *")
	dest.run("link create old --from "+source.Nodes[0].Addr, "link promote old --topic orders")
	source.run("acl delete --principal bob", "acl create --principal alice --deny --operation Read --topic orders")
	dest.expect(0, "link promote old", "bob ALLOW READ on TOPIC orders: is only here", "alice DENY READ on TOPIC orders: is only on the source", "!kept ALLOW READ on TOPIC orders")
}

func TestALocalTopicRemovesOnlyPatternsOfTransactionalIDs(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "acl create --principal shop --operation Write --transactional-id tx",
		"acl create --principal anyone --operation Write --transactional-id *")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list", "shop", "anyone")
	dest.run("topic create own")
	const problem = "problem: acl User:anyone"
	dest.await(0, "link status old", problem)
	dest.expect(0, "acl list", "shop", "!anyone")

	dest.run("link pause old")
	dest.await(0, "link status old --partitions", `orders\s+0\s+1\s+unknown`) // the engine has stopped copying
	dest.expect(0, "link failover old --dry-run", problem)
}

func TestARecreatedTopicOpensNoMirror(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	const denial = "--principal clerk --operation Read --topic orders --deny"
	const grant = "--principal shop --operation Read --topic orders"
	source.run("topic create orders", "acl create "+grant, "acl create "+denial)
	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "note: super.users")
	dest.await(0, "acl list", "clerk")
	dest.await(0, "link status old", "orders +mirroring")
	source.run("topic delete orders", "topic create orders", "acl delete "+denial, "acl delete "+grant, "acl create --principal tenant --operation Read --topic orders")
	dest.await(0, "link status old", "acl User:tenant .*no longer the one that was mirrored")
	dest.expect(0, "acl list", "clerk", "shop", "!tenant")
}

func TestOwnTopicsLiftNoDenial(t *testing.T) {
	t.Parallel()
	source, dest := startWithACLs(t), startWithACLs(t)
	source.run("topic create orders", "group seek billing --topic orders --to 0", "acl create --principal clerk --operation Read --group billing --deny",
		"acl create --principal shop --operation Write --transactional-id pay-1", "acl create --principal shop --operation Write --transactional-id pay --pattern prefixed --deny")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.await(0, "acl list", "clerk", "PREFIXED")
	dest.run("topic create own", "group seek billing --topic own --to 0")
	useTransactionalID(t, dest, "payroll")
	for _, marker := range []string{"first", "second"} { // two whole rounds
		source.run("acl create --operation Read --topic orders --principal " + marker)
		dest.await(0, "acl list", marker)
	}
	dest.expect(0, "acl list", "clerk .*DENY .*billing", "shop .*DENY .*LITERAL +pay-1", "!PREFIXED")
}
