package linkwire

import "github.com/twmb/franz-go/pkg/kmsg"

// ownedTag has no value. In a Metadata, DescribeConfigs, DescribeAcls or DescribeClientQuotas request, it asks the broker
// to set it on what a link keeps equal to its source: mirrors, settings, ACLs and quotas. Other brokers ignore it.
const ownedTag = 10159

// SetOwned adds ownedTag to a request or to an entry of its response.
func SetOwned(tags *kmsg.Tags) { tags.Set(ownedTag, []byte{}) }

// HasOwned reports whether SetOwned was called.
func HasOwned(tags *kmsg.Tags) bool {
	_, ok := lookup(tags, ownedTag)
	return ok
}
