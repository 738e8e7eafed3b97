package apiauth

import "github.com/twmb/franz-go/pkg/kmsg"

// ShareFetch and ShareAcknowledge need READ on the group. They also need READ on each topic, which is checked
// whenever a partition is used, because share sessions and delayed fetches outlive a request.
func init() {
	registerRule(func(c *requestCheck, req *kmsg.ShareFetchRequest) { shareSession(c, req.GroupID) })
	registerRule(func(c *requestCheck, req *kmsg.ShareAcknowledgeRequest) { shareSession(c, req.GroupID) })
}

func shareSession(c *requestCheck, group *string) {
	name := ""
	if group != nil {
		name = *group
	}
	c.requireAllowed(c.authorizeAPI(name))
}
