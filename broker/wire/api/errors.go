package api

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Error is a Kafka error code with its message.
type Error struct {
	Code    int16
	Message *string
}

// ErrorFunc builds the response to a request that fails as a whole.
//
// Kafka's responses mirror their requests, and kmsg names the fields of both alike,
// so a row of the API table only says where the error codes go. A test builds the response
// for every version, which catches a wrong field name.
type ErrorFunc func(kmsg.Request, Error) kmsg.Response

// topLevel returns an ErrorFunc that puts the error in the response's own ErrorCode. unsetFields names the
// response fields that have no value after an error; they are set to -1.
func topLevel(unsetFields ...string) ErrorFunc { return perEntry("", unsetFields...) }

// perEntry is like topLevel, but also returns the error for each entry of the nested lists in path, such
// as "Topics.Partitions". unsetFields are those of the innermost entries. A list whose name
// differs in the response is written "RequestName>ResponseName".
func perEntry(path string, unsetFields ...string) ErrorFunc {
	return func(req kmsg.Request, e Error) kmsg.Response {
		resp := req.ResponseKind()
		e.fill(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem(), path, unsetFields)
		return resp
	}
}

// entriesOnly returns an ErrorFunc like f that reports the error only in the entries, and leaves the
// response's own ErrorCode at zero.
func (f ErrorFunc) entriesOnly() ErrorFunc {
	return func(req kmsg.Request, e Error) kmsg.Response {
		resp := f(req, e)
		reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").SetInt(0)
		return resp
	}
}

// since returns an ErrorFunc that uses newer from a request version on, and f below it.
func (f ErrorFunc) since(version int16, newer ErrorFunc) ErrorFunc {
	return func(req kmsg.Request, e Error) kmsg.Response {
		if req.GetVersion() >= version {
			return newer(req, e)
		}
		return f(req, e)
	}
}

// fill makes resp the failed counterpart of req, which is a request or one of its entries. It sets the
// error in resp, and then recurses into the first list of path, with one response entry for each request
// entry. path and unsetFields are as for perEntry.
func (e Error) fill(req, resp reflect.Value, path string, unsetFields []string) {
	copyIdentifyingFields(req, resp)
	trySet(resp.FieldByName("ErrorCode"), reflect.ValueOf(e.Code))
	trySet(resp.FieldByName("ErrorMessage"), reflect.ValueOf(e.Message))
	if path == "" {
		for _, name := range unsetFields {
			resp.FieldByName(name).SetInt(-1)
		}
		return
	}
	list, rest, _ := strings.Cut(path, ".")
	reqName, respName, _ := strings.Cut(list, ">")
	reqEntries := req.FieldByName(reqName)
	respEntries := resp.FieldByName(cmp.Or(respName, reqName))
	respEntries.Grow(reqEntries.Len())
	respEntries.SetLen(reqEntries.Len())
	for i := range reqEntries.Len() {
		// Every kmsg struct has a method Default, which sets the protocol's default values.
		respEntries.Index(i).Addr().Interface().(interface{ Default() }).Default()
		e.fill(reqEntries.Index(i), respEntries.Index(i), rest, unsetFields)
	}
}

// identifyingFields are the names of the fields that identify a request or an entry.
var identifyingFields = []string{
	"Topic", "TopicID", "Partition", "Group", "GroupID", "MemberID", "Key", "ResourceType", "ResourceName",
	"TransactionalID", "ProducerID", "AllowReplicationFactorChange",
}

// copyIdentifyingFields copies the fields that identify a request or an entry, such as Topic and Partition, to
// the response fields of the same names. If the entry is a plain string or number, it goes to the first
// identifying field that has its type, or is a pointer to its type.
func copyIdentifyingFields(req, resp reflect.Value) {
	for i := range resp.NumField() {
		name := resp.Type().Field(i).Name
		if !slices.Contains(identifyingFields, name) {
			continue
		}
		field := resp.Field(i)
		if req.Kind() != reflect.Struct {
			copied := trySet(field, req) || trySet(field, req.Addr())
			if copied {
				return
			}
			continue
		}
		value := req.FieldByName(name)
		copied := trySet(field, value)
		// Topic may be a string in the request and a *string in the response.
		if !copied && value.IsValid() && name == "Topic" {
			trySet(field, value.Addr())
		}
	}
}

// trySet sets a field if both sides exist and have the same type, and reports whether it did.
func trySet(field, value reflect.Value) bool {
	ok := field.IsValid() && value.IsValid() && field.Type() == value.Type()
	if ok {
		field.Set(value)
	}
	return ok
}

// perFetchedOffset is the ErrorFunc of OffsetFetch 1, whose clients expect empty metadata rather than null.
func perFetchedOffset(req kmsg.Request, e Error) kmsg.Response {
	resp := perEntry("Topics.Partitions", "Offset")(req, e).(*kmsg.OffsetFetchResponse)
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Metadata = new("")
		}
	}
	return resp
}

// perQuotaEntity is the ErrorFunc of AlterClientQuotas.
func perQuotaEntity(req kmsg.Request, e Error) kmsg.Response {
	resp := perEntry("Entries")(req, e).(*kmsg.AlterClientQuotasResponse)
	for i, entry := range req.(*kmsg.AlterClientQuotasRequest).Entries {
		for _, part := range entry.Entity {
			resp.Entries[i].Entity = append(resp.Entries[i].Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
		}
	}
	return resp
}

// perSCRAMUser is the ErrorFunc of AlterUserScramCredentials.
func perSCRAMUser(req kmsg.Request, e Error) kmsg.Response {
	changes := req.(*kmsg.AlterUserSCRAMCredentialsRequest)
	var users []string
	for _, d := range changes.Deletions {
		users = append(users, d.Name)
	}
	for _, u := range changes.Upsertions {
		users = append(users, u.Name)
	}
	slices.Sort(users)
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	for _, user := range slices.Compact(users) {
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: user, ErrorCode: e.Code, ErrorMessage: e.Message})
	}
	return resp
}

// perLogDirReplica is the ErrorFunc of AlterReplicaLogDirs, whose response has no directories.
func perLogDirReplica(req kmsg.Request, e Error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	for _, dir := range req.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
		var part kmsg.AlterReplicaLogDirsResponse
		e.fill(reflect.ValueOf(&dir).Elem(), reflect.ValueOf(&part).Elem(), "Topics.Partitions", nil)
		resp.Topics = append(resp.Topics, part.Topics...)
	}
	return resp
}

// streamsHeartbeatError is the ErrorFunc of StreamsGroupHeartbeat. Unlike the other
// heartbeats it omits the member id, and its status list is not null.
func streamsHeartbeatError(req kmsg.Request, e Error) kmsg.Response {
	resp := topLevel()(req, e).(*kmsg.StreamsGroupHeartbeatResponse)
	resp.MemberID = ""
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	return resp
}
