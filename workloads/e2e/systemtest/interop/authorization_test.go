//go:build interop

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// knownDifferences are the parts of Kafka's responses that pawl's lack, by the prefix of the
// case's name. All concern authorized callers; docs/reference/compatibility.md lists them.
var knownDifferences = []struct{ cases, onlyKafka string }{
	{"Fetch with a replica", "NOT_LEADER_FOR_PARTITION"}, // followers use the peer port, so this is a consumer
	{"DescribeQuorum", " Nodes=[{Listeners=[{}]}]"},      // a single node has no peer port
}

// TestAuthorizationMatchesKafka sends every version of every API that pawl advertises,
// as each of the callers, to pawl and to Apache Kafka with the same configuration.
// go test -artifacts keeps the transcripts.
func TestAuthorizationMatchesKafka(t *testing.T) {
	cases := authorizationCases(t)
	var pawl, kafka []conformance.Entry
	t.Run("pawl", func(t *testing.T) {
		run := newAuthorizationRun(t)
		startPawl(t, run.listeners(), authorizationSettings()...)
		for key := range run.versions() {
			if !slices.ContainsFunc(cases, func(c conformance.Case) bool { return c.Key == key }) {
				t.Errorf("testdata/authorization.txt has no case for %s (key %d)", key.Name(), key)
			}
		}
		pawl = run.record(cases)
	})
	t.Run("kafka", func(t *testing.T) {
		run := newAuthorizationRun(t)
		startKafka(t, quickJVM, run.listeners(), append(authorizationSettings(), "controller.quorum.append.linger.ms=0", "group.coordinator.append.linger.ms=0")...)
		kafka = run.record(cases)
	})
	if pawl == nil || kafka == nil {
		t.Fatal("the comparison needs both transcripts")
	}
	differences := conformance.Compare(pawl, kafka)
	for _, known := range knownDifferences {
		before := len(differences)
		differences = slices.DeleteFunc(differences, func(d conformance.Difference) bool {
			return strings.HasPrefix(d.Case, known.cases) && d.Got == strings.ReplaceAll(d.Want, known.onlyKafka, "")
		})
		if len(differences) == before {
			t.Errorf("%+v is no longer a difference", known)
		}
	}
	for _, d := range differences {
		t.Error(d)
	}
	t.Logf("compared %d responses", len(pawl))
}

// authorizationCases expands each repeated part three ways: with all names, with only
// an allowed one, and with only a denied one.
func authorizationCases(t *testing.T) (cases []conformance.Case) {
	text, err := os.ReadFile("testdata/authorization.txt")
	check(t, err)
	templates, err := conformance.ParseCases(strings.NewReplacer("$batch", base64Batch(false), "$txnBatch", base64Batch(true)).Replace(string(text)))
	check(t, err)
	repeated := regexp.MustCompile(`<.*?>`)
	for _, c := range templates {
		if !repeated.MatchString(c.Body) {
			cases = append(cases, c)
			continue
		}
		for _, names := range [][]string{{"open"}, {"secret"}, {"secret", "open", "secret-missing", "open-missing"}} {
			body := repeated.ReplaceAllStringFunc(c.Body, func(part string) string {
				var copies []string
				for _, name := range names {
					copies = append(copies, strings.ReplaceAll(strings.Trim(part, "<>"), "$name", name))
				}
				return strings.Join(copies, ",")
			})
			cases = append(cases, conformance.Case{Key: c.Key, Name: fmt.Sprint(c.Name, " ", names), Body: body})
		}
	}
	return cases
}

// firstVersions has the cases that the oldest advertised version cannot express.
var firstVersions = map[string]int16{"Produce": 3, "Fetch with a replica state": 15, "Metadata by id": 12, "OffsetFetch all": 2, "DeleteTopics that exist": 6}

var comparedFields = strings.Fields(`Topic TopicID Group TransactionalID Key User Offset ResourceName Principal Operation PermissionType
	AuthorizedOperations ClusterAuthorizedOperations ConfigErrorCode SupportedMechanisms`)

// isCompared selects the fields that show what a caller may see and do. A denied
// entry is compared in full, so that it cannot leak anything.
func isCompared(field string, errorCode int16) bool {
	denied := errorCode != 0 && strings.HasSuffix(kerr.TypedErrorForCode(errorCode).Message, "AUTHORIZATION_FAILED")
	return denied && field != "ErrorMessage" || slices.Contains(comparedFields, field)
}

// authorizationRun sends the cases to one broker.
type authorizationRun struct {
	t                       *testing.T
	saslAddr, plaintextAddr string
	conns                   map[string]net.Conn // by caller
}

func newAuthorizationRun(t *testing.T) *authorizationRun {
	return &authorizationRun{t, testcluster.FreeAddress(t), testcluster.FreeAddress(t), map[string]net.Conn{}}
}

func (r *authorizationRun) listeners() []string {
	return []string{"SASL://" + r.saslAddr, "PLAINTEXT://" + r.plaintextAddr}
}

func (r *authorizationRun) versions() map[kmsg.Key]kmsg.ApiVersionsResponseApiKey {
	resp, err := r.send("admin", kmsg.NewPtrApiVersionsRequest())
	check(r.t, err)
	versions := map[kmsg.Key]kmsg.ApiVersionsResponseApiKey{}
	for _, api := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		versions[kmsg.Key(api.ApiKey)] = api
	}
	return versions
}

func (r *authorizationRun) record(cases []conformance.Case) (entries []conformance.Entry) {
	normalizer := conformance.Normalizer{TopicIDs: createFixtures(r.t, r.saslAddr), Keep: isCompared}
	versions := r.versions()
	for _, c := range cases {
		api, served := versions[c.Key]
		if !served {
			r.t.Fatalf("%s is not advertised", c.Key.Name())
		}
		for prefix, version := range firstVersions {
			if strings.HasPrefix(c.Name, prefix) {
				api.MinVersion = version
			}
		}
		for _, caller := range callers {
			for version := api.MinVersion; version <= min(api.MaxVersion, c.Key.Request().MaxVersion()); version++ {
				fresh := c
				fresh.Body = strings.ReplaceAll(c.Body, "$fresh", fmt.Sprint(len(entries)))
				req, err := fresh.Request(version, normalizer.TopicIDs)
				check(r.t, err)
				entry := conformance.Entry{Call: conformance.Call{Case: c.Name, Caller: caller.name, Version: version}, Response: "closed"}
				if resp, err := r.send(caller.name, req); err == nil {
					entry.Response = normalizer.Normalize(resp)
				} else if !errors.Is(err, conformance.ErrClosed) {
					r.t.Fatalf("%v: %v", entry.Call, err)
				}
				entries = append(entries, entry)
			}
		}
	}
	transcript, err := json.Marshal(entries)
	check(r.t, err)
	check(r.t, os.WriteFile(filepath.Join(r.t.ArtifactDir(), "transcript.json"), transcript, 0o600))
	return entries
}

// send reuses the caller's connection, unless a request may have changed its SASL state.
func (r *authorizationRun) send(caller string, req kmsg.Request) (kmsg.Response, error) {
	if r.conns[caller] == nil {
		r.conns[caller] = r.connect(caller)
	}
	resp, err := conformance.RoundTrip(r.conns[caller], req)
	if key := kmsg.Key(req.Key()); err != nil || caller == unauthenticated || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate {
		r.conns[caller].Close()
		delete(r.conns, caller)
	}
	return resp, err
}

func (r *authorizationRun) connect(caller string) net.Conn {
	addr := r.saslAddr
	if caller == anonymous {
		addr = r.plaintextAddr
	}
	conn, err := net.Dial("tcp", addr)
	check(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	if caller != anonymous && caller != unauthenticated {
		_, err := conformance.RoundTrip(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		check(r.t, err)
		resp, err := conformance.RoundTrip(conn, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00" + caller + "\x00" + callerPassword)})
		check(r.t, err)
		check(r.t, kerr.ErrorForCode(resp.(*kmsg.SASLAuthenticateResponse).ErrorCode))
	}
	return conn
}
