package verifycmd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/pawlbroker/pawl/internal/sys/ports"
	"github.com/pawlbroker/pawl/linearizability/history"
)

// TestMain lets the test binary stand for pawl verify.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "verify" {
		app := cli.New(os.Stdin, os.Stdout, os.Stderr, os.Getenv)
		root := app.Root()
		root.AddCommand(Command(app))
		os.Exit(app.Execute(context.Background(), root, os.Args[1:]))
	}
	os.Exit(m.Run())
}

// shell runs pawl commands against a cluster, in a temporary directory.
type shell struct {
	t       *testing.T
	ctx     context.Context
	brokers string
	fault   func() // if set, runs just before the workloads
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func newShell(t *testing.T, brokers ...string) shell {
	t.Chdir(t.TempDir())
	return shell{t: t, ctx: t.Context(), brokers: strings.Join(brokers, ",")}
}

func newFake(t *testing.T, opts ...kfake.Opt) (*kfake.Cluster, shell) {
	c, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, newShell(t, c.ListenAddrs()...)
}

func (s shell) run(line string) (code int, output string) {
	var out bytes.Buffer
	stderr := writerFunc(func(p []byte) (int, error) {
		if s.fault != nil && bytes.Contains(p, []byte("inject faults now")) {
			s.fault()
		}
		return out.Write(p)
	})
	app := cli.New(strings.NewReader(""), &out, stderr, func(key string) string { return map[string]string{"PAWL_BROKERS": s.brokers}[key] })
	root := app.Root()
	root.AddCommand(Command(app))
	code = app.Execute(s.ctx, root, strings.Fields(line))
	return code, out.String()
}

func (s shell) want(line string, wantCode int, pattern string) {
	s.t.Helper()
	if code, output := s.run(line); code != wantCode || !regexp.MustCompile("(?s)"+pattern).MatchString(output) {
		s.t.Errorf("pawl %s: exit code %d, want %d and %s:\n%s", line, code, wantCode, pattern, output)
	}
}

// verifyUntil makes ever longer runs until the output has text, since a slow machine may do too little in a short
// one. It leaves the history in h.jsonl.
func (s shell) verifyUntil(flags string, wantCode int, text string) {
	s.t.Helper()
	for duration := 300 * time.Millisecond; ; duration *= 2 {
		os.Remove("h.jsonl")
		code, output := s.run(fmt.Sprintf("verify --history h.jsonl --duration %v %s", duration, flags))
		if code == wantCode && strings.Contains(output, text) {
			return
		}
		if duration > 15*time.Second || wantCode == 0 && !strings.Contains(output, "inconclusive") {
			s.t.Fatalf("exit code %d, want %d and %q:\n%s", code, wantCode, text, output)
		}
	}
}

func (s shell) wantNothingLeft() {
	s.t.Helper()
	s.want("topic list", 0, `^TOPIC[^\n]*\n$`)
	s.want("group list", 0, `^GROUP[^\n]*\n$`)
}

func TestPawlPassesAndKeepsOtherTopicsAndGroups(t *testing.T) {
	s := newShell(t, pawltest.Start(t, pawltest.Nodes(1)).Addrs()...)
	const other = namePrefix + "0-log"
	s.want("topic create "+other, 0, "")
	s.want("group seek "+other+" --to start --topic "+other, 0, "")
	s.verifyUntil("--model strict", 0, "ok: ")
	s.want("verify --replication 2", 2, "INVALID_REPLICATION_FACTOR")
	for _, list := range []string{"topic list", "group list"} {
		s.want(list, 0, `^[^\n]*\n`+other+`[^\n]*\n$`)
	}
	s.want("verify --history h.jsonl", 2, "exists.*--recheck")
	s.want("verify --recheck h.jsonl --json", 0, `"verdict":"ok","model":"kafka".*"porcupine":{"operations":[1-9]`)
}

func TestSurvivesTheLossOfItsBootstrapBroker(t *testing.T) {
	node := pawltest.Start(t, pawltest.Nodes(3)).Nodes()[0]
	s := newShell(t, node.Addr())
	s.fault = node.Kill
	// So short a run may be inconclusive, but must read everything back and clean up.
	_, output := s.run("verify --model strict --duration 300ms")
	if !strings.Contains(output, "model strict") || regexp.MustCompile("violation|did not end|could not delete").MatchString(output) {
		t.Error(output)
	}
}

func TestAbortedReadIsFoundAndDrawn(t *testing.T) {
	c, s := newFake(t)
	c.ControlKey(kmsg.EndTxn.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		req.(*kmsg.EndTxnRequest).Commit = true
		return nil, nil, false
	})
	s.verifyUntil("--workloads transactions", 1, "its transaction did not commit")
	s.wantNothingLeft()
	s.want("verify --recheck h.jsonl --out h.html", 1, "^violation: .*G1a transactions-")
	if page, err := os.ReadFile("h.html"); !regexp.MustCompile(`(?s)<h2>G1a</h2>.*class="red"`).Match(page) {
		t.Errorf("the violation is not drawn: %v", err)
	}
}

func TestInterruptCleansUpAndIsInconclusive(t *testing.T) {
	c, s := newFake(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	c.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		interrupt()
		return nil, nil, false
	})
	shell{t: t, ctx: ctx, brokers: s.brokers}.want("verify --history h.jsonl", 2, "with replication 3: .*inconclusive: .*interrupted")
	s.wantNothingLeft()
	s.want("verify --recheck h.jsonl", 2, "the final log was not read")
}

func TestHangupWithClosedPipeCleansUp(t *testing.T) {
	// Under nohup, the command would inherit an ignored SIGHUP.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	defer stop()
	c, s := newFake(t)
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	c.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		hangUp()
		return nil, nil, false
	})
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, self, "verify", "--brokers", s.brokers, "--history", "h.jsonl")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGHUP) }
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	stderr.Close()
	if cmd.Run() == nil {
		t.Error("an interrupted run has passed")
	}
	s.wantNothingLeft()
	s.want("verify --recheck h.jsonl", 2, "inconclusive: [1-9]")
}

func TestOldClusterWithoutTransactions(t *testing.T) {
	c, s := newFake(t, kfake.MaxVersions(kversion.V2_8_0()))
	c.ControlKey(kmsg.InitProducerID.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		return resp, nil, req.(*kmsg.InitProducerIDRequest).TransactionalID != nil
	})
	s.want("verify --out h.html", 2, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED.*--workloads log,offsets.*Write on transactional ids")
	if page, err := os.ReadFile("h.html"); !bytes.Contains(page, []byte("AUTHORIZATION_FAILED")) {
		t.Errorf("the report lacks the error: %v", err)
	}
	s.wantNothingLeft()
	s.verifyUntil("--workloads log,offsets", 0, "ok: ")
}

func TestLoginAndFailedCleanup(t *testing.T) {
	c, s := newFake(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "secret"))
	c.ControlKey(kmsg.DeleteTopics.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
		resp.Topics = []kmsg.DeleteTopicsResponseTopic{{Topic: req.(*kmsg.DeleteTopicsRequest).Topics[0].Topic, ErrorCode: kerr.TopicDeletionDisabled.Code}}
		return resp, nil, true
	})
	const login = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=alice -X sasl.password=secret"
	s.verifyUntil("--workloads log "+login, 2, "pawl verify: could not delete the topics "+namePrefix)
	s.want("verify --recheck h.jsonl", 0, "^ok: ")
}

func TestBadInput(t *testing.T) {
	s := newShell(t, ports.Address(ports.ForTest(t)))
	for flags, pattern := range map[string]string{
		"--history h --timeout 1s":        "no (broker at|response from) 127.0.0.1",
		"--model x":                       "kafka or strict",
		"--workloads log,x":               "want some of",
		"--acks 0":                        "all or 1",
		"--acks 1 --workloads offsets":    "needs the log workload",
		"--rate 0":                        "positive",
		"--duration 100h":                 "limit of 10000000",
		"--partitions 0":                  "1 to 100",
		"--replication 0":                 "at least 1",
		"--config x":                      "key=value",
		"--config cleanup.policy=compact": "want delete",
		"--config retention.ms=500":       "want -1",
		"--config retention.bytes=500":    "want -1",
		"--out missing/x":                 "no such file",
		"--history missing/x":             "no such file",
		"--recheck h":                     "no such file",
		"--recheck=":                      "needs a file",
		"--recheck h --duration 1s":       "excludes --duration",
		"--recheck h --out ./h":           "would overwrite",
	} {
		s.want("verify "+flags, 2, pattern)
	}
	for text, pattern := range unusableHistories {
		if err := os.WriteFile("h", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.want("verify --recheck h", 2, pattern)
	}
}

var unusableHistories = map[string]string{
	"":    "no operations",
	"\n{": "h: line 2: malformed",
	`{"kind":"read","outcome":"ok","call":-1}`:                                                          "time outside",
	`{"kind":"initProducer","outcome":"ok"}`:                                                            "no transaction committed",
	`{"kind":"commit","outcome":"unknown","token":1}`:                                                   "no offset commit was acknowledged",
	`{"kind":"commit","outcome":"ok","token":1,"return":1}`:                                             "the final offset was not fetched",
	`{"kind":"append","outcome":"ok","values":[1]}` + "\n" + `{"final":true,"end":1,"records":[[0,1]]}`: "no append was acknowledged",
}

func FuzzRecheck(f *testing.F) {
	all := ""
	for text := range unusableHistories {
		if f.Add(text); strings.HasSuffix(text, "}") {
			all += text + "\n"
		}
	}
	f.Add(all)
	f.Fuzz(func(t *testing.T, text string) {
		h, err := history.ReadFrom(strings.NewReader(text))
		if err != nil {
			return
		}
		res := check(h, modelKafka)
		draw(h, res)
		if res.Verdict != verdictOK && check(h, modelStrict).Verdict == verdictOK {
			t.Errorf("only the strict model passes: %+v", res)
		}
	})
}
