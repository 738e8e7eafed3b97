package kafka

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// itemizedAPIs must return one result for each named resource. Other APIs may omit some, or
// are checked where their responses are used.
var itemizedAPIs = map[kmsg.Key]bool{
	kmsg.CreateTopics: true, kmsg.CreatePartitions: true, kmsg.AlterConfigs: true, kmsg.IncrementalAlterConfigs: true,
	kmsg.DescribeConfigs: true, kmsg.ElectLeaders: true, kmsg.AlterPartitionAssignments: true, kmsg.DeleteRecords: true, kmsg.DescribeProducers: true,
}

// checkItems checks that a response covers exactly the requested resources.
func (s *Session) checkItems(req kmsg.Request, resp kmsg.Response) {
	api, body := kmsg.Key(resp.Key()), reflect.ValueOf(resp).Elem()
	if !itemizedAPIs[api] {
		return
	}
	// A response with a top-level error need not list the resources.
	if whole := body.FieldByName("ErrorCode"); whole.IsValid() && whole.Int() != 0 {
		return
	}
	if r, ok := req.(*kmsg.ElectLeadersRequest); ok && r.Topics == nil {
		return // all partitions
	}
	asked, got := items(reflect.ValueOf(req).Elem()), items(body)
	if !slices.Equal(asked, got) {
		s.violate(fmt.Sprintf("%s: request names %v, response names %v", api.Name(), asked, got))
	}
}

// items returns the sorted names of the topics and resources in a request or response.
func items(v reflect.Value) (names []string) {
	for _, list := range [...]string{"Topics", "Resources"} {
		all := v.FieldByName(list)
		if !all.IsValid() {
			continue
		}
		for i := range all.Len() {
			name := ""
			for _, field := range [...]string{"Topic", "ResourceType", "ResourceName"} {
				if f := all.Index(i).FieldByName(field); f.IsValid() {
					name += fmt.Sprint(f)
				}
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
