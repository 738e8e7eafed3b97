//go:build interop

package interop

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// attempt is a round trip and a pattern for its result.
type attempt struct {
	login
	name, want string
}

// attempts tries each mechanism as alice, who has ACLs, as bob, who has none, and with
// invalid credentials.
func attempts(client string) (all []attempt) {
	add := func(protocol, mechanism, rejection string) {
		name := strings.Join([]string{"alice", client, protocol, mechanism}, "-")
		all = append(all,
			attempt{login{protocol, mechanism, "alice", false}, name, `^ok$`},
			attempt{login{protocol, mechanism, "bob", false}, name, `(?i)^error .*transactional.?id.?authorization`},
			attempt{login{protocol, mechanism, "alice", true}, name, `(?i)^error .*` + rejection})
	}
	add("SSL", mutualTLS, `(ssl|tls|connection reset|broken pipe)`) // in TLS 1.3 the client writes before it reads the alert
	for _, mechanism := range saslMechanisms {
		add("SASL_SSL", mechanism, `sasl.?authentication`)
		add("SASL_PLAINTEXT", mechanism, `sasl.?authentication`)
	}
	return all
}

func wantMatch(t *testing.T, what any, output, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(output), " ")) {
		t.Errorf("%+v: no match for %s in:\n%s", what, pattern, output)
	}
}

func TestAuthentication(t *testing.T) {
	auth := newAuthority(t)
	addrs := auth.startSecureNode("connections.max.reauth.ms=5000")
	admin := pawlCommand(t, addrs["SASL_SSL"], auth.javaProperties(adminLogin))
	admin("", "acl create --principal alice --producer --consumer --pattern prefixed --topic alice- --group alice- --transactional-id alice-")

	t.Run("franz-go", func(t *testing.T) {
		for _, a := range attempts("franz") {
			result := "ok"
			if err := franzRoundTrip(t, addrs[a.protocol], a.name, auth.franzOptions(a.login)); err != nil {
				result = "error " + err.Error()
			}
			wantMatch(t, a.login, result, a.want)
		}
	})
	t.Run("librdkafka", func(t *testing.T) {
		need(t, "gcc", "confluent-kafka-go needs cgo")
		program := build(t, "librdkafka")
		for _, a := range attempts("librdkafka") {
			args := append([]string{program, "roundtrip", a.name, "bootstrap.servers=" + addrs[a.protocol]}, auth.librdkafkaProperties(a.login)...)
			wantMatch(t, a.login, command{args: args}.output(t), a.want)
		}
	})
	t.Run("java", func(t *testing.T) {
		all := append(attempts("java"), attempt{login{"SASL_SSL", "SCRAM-SHA-256", "alice", false}, "alice-reauthenticate", `^ok$`})
		var input string
		for _, a := range all {
			input += fmt.Sprintln(a.name, writeProperties(t, append(auth.javaProperties(a.login), "bootstrap.servers="+addrs[a.protocol])...))
		}
		args := java(buildJavaClients(t), "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+auth.tokenURL, "RoundTrip")
		results := slices.Collect(strings.Lines(command{args: args, stdin: input}.output(t)))
		if len(results) != len(all) {
			t.Fatalf("want %d results, got %q", len(all), results)
		}
		for i, a := range all {
			wantMatch(t, a.login, results[i], a.want)
		}
	})
	t.Run("pawl", func(t *testing.T) {
		admin("", "topic create alice-pawl")
		for _, a := range attempts("pawl") {
			if a.user != "alice" || a.invalid {
				continue
			}
			for _, properties := range [][]string{auth.javaProperties(a.login), auth.librdkafkaProperties(a.login)} {
				wantMatch(t, a.login, pawlCommand(t, addrs[a.protocol], properties)("", "topic list"), "alice-pawl")
			}
		}
	})
}

func franzRoundTrip(t *testing.T, addr, name string, credentials []kgo.Opt) error {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	producer := franz(t, addr, append(credentials, kgo.TransactionalID(name))...)
	defer producer.Close()
	if err := producer.Ping(ctx); err != nil { // a producer retries a failed login forever
		return err
	}
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	if err := producer.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(name)}).FirstErr(); err != nil {
		return err
	}
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	consumer := franz(t, addr, append(credentials, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	defer consumer.Close()
	fetches := consumer.PollFetches(ctx)
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != name {
		return fmt.Errorf("read %v: %v", records, fetches.Err())
	}
	return consumer.CommitUncommittedOffsets(ctx)
}
