package determinism

import (
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// ban restricts the use of a package.
type ban struct {
	rule   string // name of the rule in findings and waivers; empty exempts the package from a parent's ban
	advice string
	// allowed lists the names that may still be used. If it is empty, the import itself is a
	// finding.
	allowed []string
}

// bans is keyed by import path. An entry also covers the packages below its path.
var bans = map[string]ban{
	"time": {"clock", "time is passed in, as clock.Instant or record.Timestamp", []string{
		"Duration", "Nanosecond", "Microsecond", "Millisecond", "Second", "Minute", "Hour", "ParseDuration"}},
	"math/rand":     {"rand", "draw from the stream Env.Rand", nil},
	"math/rand/v2":  {"rand", "draw from the stream Env.Rand", []string{"Rand", "Source", "New", "NewPCG", "PCG", "NewZipf", "Zipf"}},
	"uuid":          {"rand", "draw an id from the stream Env.Rand", nil},
	"crypto/rand":   {"rand", "draw from the stream Env.Rand", nil},
	"hash/maphash":  {"rand", "its seed differs in every process; use hash/crc32, hash/fnv or a hash of our own", nil},
	"sync":          {"sync", "one loop owns all state; nothing else may see it", nil},
	"sync/atomic":   {"sync", "one loop owns all state; counters are plain integers in Stats", nil},
	"context":       {"sync", "cancellation is an event; deadlines are clock.Instants", nil},
	"os":            {"os", "use Env, or do it in a host", nil},
	"io/ioutil":     {"os", "use Env, or do it in a host", nil},
	"net":           {"os", "use Env.Network, or do it in a host", nil},
	"syscall":       {"os", "use Env, or do it in the I/O layer (its error numbers are fine)", []string{"Errno"}},
	"flag":          {"os", "configuration is a struct passed to New", nil},
	"log":           {"os", "use Env.Log", nil},
	"expvar":        {"os", "counters are plain integers in Stats", nil},
	"plugin":        {"os", "use Env, or do it in a host", nil},
	"path/filepath": {"os", "names are slash-separated; use path", nil},
	"runtime":       {"runtime", "nothing may depend on the machine, the scheduler or the collector", nil},
	"unsafe":        {"unsafe", "addresses differ in every run", nil},
	"unique":        {"unsafe", "handles compare by address", nil},
	"weak":          {"unsafe", "what is alive depends on the collector", nil},
	"testing":       {"runtime", "tests only", nil},
	"C":             {"os", "no C in the core", nil},
	"log/slog": {"os", "lines go to Env.Log as a level, a constant message and attributes", []string{
		"Attr", "Level", "LevelDebug", "LevelInfo", "LevelWarn", "LevelError", "Value",
		"Int", "Int64", "Uint64", "String", "Any", "Bool", "Duration", "Group", "GroupAttrs"}},
	"golang.org/x/sys":                              {"os", "use Env, or do it in the I/O layer", nil},
	"golang.org/x/sync":                             {"sync", "one loop owns all state", nil},
	"github.com/google/uuid":                        {"rand", "draw an id from the stream Env.Rand", nil},
	"google.golang.org/protobuf/encoding":           {"protobuf", "its text varies with the binary on purpose; print the fields, or use raft.DescribeMessage", []string{}},
	"github.com/twmb/franz-go/pkg/kgo":              {"os", "a client belongs in workloads", nil},
	"github.com/prometheus":                         {"sync", "counters are plain integers in Stats; a host exports them", nil},
	"github.com/jepsen-io/maelstrom":                {"os", "a host", nil},
	"google.golang.org/protobuf/encoding/protowire": {"", "", nil}, // a fixed encoding: allowed
}

// fmtStdio lists the functions of fmt that use the standard streams.
var fmtStdio = []string{"Print", "Printf", "Println", "Scan", "Scanf", "Scanln"}

// floatBitFuncs lists the functions of math that do no floating-point arithmetic.
var floatBitFuncs = []string{"Float32bits", "Float32frombits", "Float64bits", "Float64frombits"}

// findBan finds the entry for the longest path that covers the package.
func findBan(path string) (ban, bool) {
	for {
		if b, ok := bans[path]; ok {
			return b, b.rule != ""
		}
		i := strings.LastIndexByte(path, '/')
		if i < 0 {
			return ban{}, false
		}
		path = path[:i]
	}
}

// checkImport reports the import of a package that is banned entirely.
func (c *checker) checkImport(spec *ast.ImportSpec) {
	path, err := strconv.Unquote(spec.Path.Value)
	if err != nil {
		return
	}
	if b, ok := findBan(path); ok && len(b.allowed) == 0 {
		c.report(spec, b.rule, "import of %s: %s", path, b.advice)
	}
}

// checkUse reports a use of a banned name from a package that is partly allowed.
func (c *checker) checkUse(id *ast.Ident) {
	obj := c.pass.TypesInfo.Uses[id]
	// Only package-level names are restricted, not methods, fields, local names or builtins.
	if obj == nil || obj.Pkg() == nil || obj.Parent() != obj.Pkg().Scope() {
		return
	}
	path, name := obj.Pkg().Path(), obj.Name()
	// Error numbers such as syscall.ENOSPC are allowed.
	if _, isConst := obj.(*types.Const); isConst && path == "syscall" && name[0] == 'E' {
		return
	}
	if b, ok := findBan(path); ok && len(b.allowed) > 0 && !slices.Contains(b.allowed, name) {
		c.report(id, b.rule, "%s.%s: %s", path, name, b.advice)
	}
	switch path {
	case "fmt":
		if slices.Contains(fmtStdio, name) {
			c.report(id, "os", "fmt.%s uses the process's own streams: use Env.Log, or return a string", name)
		}
	case "math":
		if _, isFunc := obj.(*types.Func); isFunc && !slices.Contains(floatBitFuncs, name) {
			c.report(id, "float", "math.%s: floating point differs between machines; use integers (nanoseconds, parts per million)", name)
		}
	case "reflect":
		if name == "Select" {
			c.report(id, "channel", "channel: results arrive as events, through Step")
		}
	}
}
