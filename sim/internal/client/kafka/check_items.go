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
	kmsg.DescribeConfigs: true, kmsg.ElectLeaders: true, kmsg.AlterPartitionAssignments: true,
	kmsg.DeleteRecords: true, kmsg.DescribeProducers: true,
}

// checkResourceNames checks that a response covers exactly the requested resources.
func (s *Session) checkResourceNames(req kmsg.Request, resp kmsg.Response) {
	api := kmsg.Key(resp.Key())
	body := reflect.ValueOf(resp).Elem()
	if !itemizedAPIs[api] {
		return
	}
	// A response with a top-level error need not list the resources.
	if topLevelCode := body.FieldByName("ErrorCode"); topLevelCode.IsValid() && topLevelCode.Int() != 0 {
		return
	}
	if r, ok := req.(*kmsg.ElectLeadersRequest); ok && r.Topics == nil {
		return // all partitions
	}
	requested := resourceNames(reflect.ValueOf(req).Elem())
	got := resourceNames(body)
	if !slices.Equal(requested, got) {
		s.violate(fmt.Sprintf("%s: request names %v, response names %v", api.Name(), requested, got))
	}
}

// resourceNames returns the sorted names of the topics and resources in a request or response.
func resourceNames(message reflect.Value) (names []string) {
	for _, listField := range [...]string{"Topics", "Resources"} {
		entries := message.FieldByName(listField)
		if !entries.IsValid() {
			continue
		}
		for i := range entries.Len() {
			name := ""
			for _, field := range [...]string{"Topic", "ResourceType", "ResourceName"} {
				if f := entries.Index(i).FieldByName(field); f.IsValid() {
					name += fmt.Sprint(f)
				}
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
