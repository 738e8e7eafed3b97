package rudehttp

// Port is one of a node's HTTP listeners.
type Port int

// The ports.
const (
	Admin Port = iota
	Registry
	Proxy
)

// Step is a request, written "METHOD PATH BODY". $NAME is the client's name, and $ID, $GUID and $SILENCE come from
// earlier responses. $MILLIS is a lifetime, which is short for what a rude request creates.
type Step struct {
	Port    Port
	Request string
}

const (
	topic      = "/api/v1/topics/$NAME"
	subject    = "/subjects/$NAME-value"
	assigned   = "/consumers/$NAME/instances/assigned"
	subscribed = "/consumers/$NAME-members/instances/subscribed"

	schema     = ` {"schema":"\"string\""}`
	partitions = ` {"partitions":[{"topic":"$NAME","partition":0}]}`
	offsets    = ` {"offsets":[{"topic":"$NAME","partition":0,"offset":0}]}`
)

// setup creates the client's topics. The responses with the large record fill the buffers of a client that never reads.
var setup = []Step{
	{Admin, `POST /api/v1/topics {"name":"$NAME","partitions":3}`},
	{Admin, `POST /api/v1/topics {"name":"$NAME-large","partitions":1}`},
	{Admin, "POST " + topic + `-large/records {"value":{"data":"$LARGE"}}`},
}

// Script has a request for every route. In this order they all succeed, any number of times.
var Script = []Step{
	{Registry, "POST " + subject + "/versions" + schema},
	{Registry, "POST " + subject + schema},
	{Registry, "GET " + subject + "/metadata"},
	{Registry, "GET " + subject + "/versions"},
	{Registry, "GET " + subject + "/versions/1"},
	{Registry, "GET " + subject + "/versions/1/schema"},
	{Registry, "GET " + subject + "/versions/1/referencedby"},
	{Registry, "POST /compatibility" + subject + "/versions" + schema},
	{Registry, "POST /compatibility" + subject + "/versions/1" + schema},
	{Registry, "GET /schemas/ids/$ID"},
	{Registry, "GET /schemas/ids/$ID/schema"},
	{Registry, "GET /schemas/ids/$ID/subjects"},
	{Registry, "GET /schemas/ids/$ID/versions"},
	{Registry, "GET /schemas/guids/$GUID"},
	{Admin, "GET /api/v1/schemas/$ID"},
	{Registry, "POST /subjects/$NAME-deleted/versions" + schema},
	{Registry, "DELETE /subjects/$NAME-deleted/versions/latest"},
	{Registry, "POST /subjects/$NAME-deleted/versions" + schema},
	{Registry, "DELETE /subjects/$NAME-deleted"},
	{Registry, "DELETE /subjects/$NAME-deleted?permanent=true"},
	{Registry, `PUT /config/$NAME-value {"compatibility":"FULL"}`},
	{Registry, "GET /config/$NAME-value"},
	{Registry, "DELETE /config/$NAME-value"},
	{Registry, `PUT /mode/$NAME-value {"mode":"READWRITE"}`},
	{Registry, "GET /mode/$NAME-value"},
	{Registry, "DELETE /mode/$NAME-value"},
	{Registry, `PUT /config {"compatibility":"BACKWARD"}`},
	{Registry, "GET /config"},
	{Registry, "DELETE /config"},
	{Registry, `PUT /mode {"mode":"READWRITE"}`},
	{Registry, "GET /mode"},
	{Registry, "DELETE /mode"},
	{Registry, "GET /"},
	{Registry, "GET /contexts"},
	{Registry, "GET /openapi.json"},
	{Registry, "GET /schemas"},
	{Registry, "GET /schemas/types"},
	{Registry, "GET /subjects"},
	{Registry, "GET /v1/metadata/id"},
	{Registry, "GET /v1/metadata/version"},

	{Proxy, `POST /topics/$NAME/partitions/0 {"value_schema":"\"string\"","records":[{"value":"a"}]}`},
	{Proxy, `POST /topics/$NAME {"value_schema":"\"string\"","records":[{"value":"b"},{"value":"c"}]}`},
	{Proxy, "GET /brokers"},
	{Proxy, "GET /openapi.json"},
	{Proxy, "GET /topics"},
	{Proxy, "GET /topics/$NAME"},
	{Proxy, "GET /topics/$NAME/partitions"},
	{Proxy, "GET /topics/$NAME/partitions/0"},
	{Proxy, "GET /topics/$NAME/partitions/0/offsets"},
	{Proxy, "GET /topics/$NAME-large/partitions/0/records?offset=0"},
	{Proxy, `POST /consumers/$NAME {"name":"assigned","format":"avro","auto.offset.reset":"earliest"}`},
	{Proxy, "POST " + assigned + "/assignments" + partitions},
	{Proxy, "GET " + assigned + "/assignments"},
	{Proxy, "POST " + assigned + "/positions" + offsets},
	{Proxy, "POST " + assigned + "/positions/end" + partitions},
	{Proxy, "POST " + assigned + "/positions/beginning" + partitions},
	{Proxy, "GET " + assigned + "/records?timeout=20"},
	{Proxy, "POST " + assigned + "/offsets" + offsets},
	{Proxy, "GET " + assigned + "/offsets"},
	{Proxy, `POST /consumers/$NAME-members {"name":"subscribed"}`},
	{Proxy, "POST " + subscribed + `/subscription {"topics":["$NAME"]}`},
	{Proxy, "GET " + subscribed + "/subscription"},
	{Proxy, "GET " + subscribed + "/records?timeout=20"},
	{Proxy, "DELETE " + subscribed + "/subscription"},
	{Proxy, "DELETE " + subscribed},

	{Admin, `POST /api/v1/session {"user":"$NAME","password":"$PASSWORD"}`},
	{Admin, "GET /api/v1/session"},
	{Admin, "DELETE /api/v1/session"},
	{Admin, `POST /api/v1/topics {"name":"$NAME-deleted"}`},
	{Admin, "DELETE " + topic + `-deleted {"confirm":"$NAME-deleted"}`},
	{Admin, "GET /api/v1/trash"},
	{Admin, "POST /api/v1/trash/$NAME-deleted/undelete {}"},
	{Admin, "PATCH " + topic + `/configs {"configs":{"retention.ms":"-1"}}`},
	{Admin, "POST " + topic + `/records {"value":{"encoding":"schema","subject":"$NAME-value","data":"\"d\""}}`},
	{Admin, "GET " + topic},
	{Admin, "GET " + topic + "/configs"},
	{Admin, "GET " + topic + "/groups"},
	{Admin, "GET " + topic + "/partitions"},
	{Admin, "GET " + topic + "/records"},
	{Admin, "GET " + topic + "-large/records/0/0"},
	{Admin, "GET " + topic + "/series"},
	{Admin, "GET /api/v1/group?id=$NAME"},
	{Admin, "GET /api/v1/group/series?id=$NAME"},
	{Admin, "GET /api/v1/group/reset?id=$NAME&topic=$NAME"},
	{Admin, `POST /api/v1/group/reset {"group":"$NAME","topic":"$NAME","offsets":{"0":0},"confirm":"$NAME"}`},
	{Admin, `DELETE /api/v1/group?id=$NAME {"confirm":"$NAME"}`},
	{Admin, `POST /api/v1/silences {"group":"$NAME","durationMs":$MILLIS}`},
	{Admin, "DELETE /api/v1/silences?id=$SILENCE"},
	{Admin, "GET /api/v1/acls"},
	{Admin, "GET /api/v1/cluster"},
	{Admin, "GET /api/v1/events"},
	{Admin, "GET /api/v1/forecasts"},
	{Admin, "GET /api/v1/groups"},
	{Admin, "GET /api/v1/health"},
	{Admin, "GET /api/v1/nodes"},
	{Admin, "GET /api/v1/nodes/1/configs"},
	{Admin, "GET /api/v1/reassignments"},
	{Admin, "GET /api/v1/series"},
	{Admin, "GET /api/v1/subject?name=$NAME-value"},
	{Admin, "GET /api/v1/subject/comparison?name=$NAME-value"},
	{Admin, "GET /api/v1/subjects"},
	{Admin, "GET /api/v1/topics"},
	{Admin, "GET /api/v1/transactions"},
	{Admin, "GET /api/v1/clients"},
	{Admin, "GET /api/v1/links"},
	{Admin, "GET /api/v1/users"},
	{Admin, "GET /api/missing"},
	{Admin, "GET /"},
	{Admin, "GET /assets/main.js"},
	{Admin, "GET /live"},
	{Admin, "GET /metrics"},
	{Admin, "GET /ready"},
	{Admin, "GET /safe-to-restart"},
	{Admin, "GET /debug/pprof/cmdline"},
	{Admin, "GET /debug/pprof/goroutine?debug=2"},
	{Admin, "GET /debug/pprof/heap"},
	{Admin, "GET /debug/pprof/profile?seconds=1"},
	{Admin, "GET /debug/pprof/steps?seconds=1"},
	{Admin, "GET /debug/pprof/symbol"},
	{Admin, "GET /debug/pprof/trace?seconds=0.01"},
}

// expectedErrors are parts of the error responses that count as success.
var expectedErrors = []string{
	"TOPIC_ALREADY_EXISTS", "already has the instance", // from an earlier run
	"no such endpoint", "login is not enabled", "is not in the trash",
	"Could not enable CPU profiling", "Could not enable tracing", // a process has one of each
}
