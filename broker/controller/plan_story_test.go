package controller

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/controller/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// tellPlan runs the script commands that plan moves. Each prints the resulting replication factors, unless it fails.
func (s *adminStory) tellPlan(lines []string) (records []metadata.Record, out string, ok bool) {
	usage := balance.Usage{}
	for b := range s.m.Brokers() {
		usage[b.Node] = balance.Disk{FreeBytes: 1 << 40}
	}
	var res Result
	switch s.d.Cmd {
	case "plan": // one line: action [topic=t] [factor=2] [nodes=1/2]
		words := strings.Fields(lines[0])
		o := options(words)
		req := wire.BalanceRequest{Action: wire.BalanceAction(words[0]), Topic: o["topic"], Nodes: nodeList(o["nodes"])}
		if factor, ok := o["factor"]; ok {
			req.Factor = int16(number32[int32](factor))
		}
		res, _ = s.c.TryBalance(s.m, req.Request(), &req, usage, &PlanTask{})
		if resp := res.Response.(*kmsg.AlterPartitionAssignmentsResponse); resp.ErrorCode != 0 {
			s.say(resp.ErrorCode, resp.ErrorMessage, "%s", req.Action)
			return res.Records, s.b.String(), true
		}
	case "grow": // the plan that needs no request
		fmt.Fprintln(&s.b, "can grow:", SizedTopicsCanGrow(s.m))
		res, _ = s.c.TryAutoBalance(s.m, usage, false, nil, &PlanTask{})
	case "factors": // plans nothing
	default:
		return nil, "", false
	}
	s.showFactors(applied(s.m, res.Records...))
	if s.d.HasArg("dry-run") {
		res.Records = nil
	}
	return res.Records, s.b.String(), true
}

// showFactors prints how many replicas each partition will have, and whether a backup is told that the topic follows
// the cluster's size.
func (s *adminStory) showFactors(image metadata.Image) {
	view, req := View{Image: image}, kmsg.NewPtrMetadataRequest()
	backupwire.TargetReplicas.Set(&req.UnknownTags)
	for t := range image.AllTopics() {
		fmt.Fprint(&s.b, t.OriginalName())
		for p := range image.Partitions(t.ID) {
			fmt.Fprint(&s.b, " ", len(plannedReplicas(image, p)))
		}
		if described := view.metadataTopic(t, 0, req); backupwire.FollowsSize.In(&described.UnknownTags) {
			fmt.Fprint(&s.b, " follows-size")
		}
		fmt.Fprintln(&s.b)
	}
}
