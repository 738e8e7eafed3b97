//go:build outages && linux

package outages

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The clients in testdata have the same constants.
const (
	// pace is the time between two records in a partition, and between two polls.
	pace = time.Second
	// adminTimeout limits the calls of an admin client.
	adminTimeout = 5 * time.Second
	// valueBytes exceeds the MTU.
	valueBytes = 2000
)

// clientCommands has a program for each library, which runs a producer, a group consumer and a transactional relay.
// Its arguments are BOOTSTRAP CONSUMER_GROUP RELAY_GROUP TRANSACTIONAL_ID [KEY=VALUE...]. The producer writes the topic
// LIBRARY, and the relay copies inputTopic to LIBRARY-copy. Like an operator's script, the program also keeps starting
// admin clients, each of which describes the cluster and inputTopic, lists the groups, and describes the consumer's.
var clientCommands = map[string][]string{
	"java":       {"java", "-XX:+UseSerialGC", "-cp", binDir + "/outages/classes:" + kafkaJars, "Clients"},
	"librdkafka": {binDir + "/outages/venv/bin/python", "testdata/clients.py"},
	"franz-go":   {os.Args[0], franzArgument},
}

// clientSettings has the KEY=VALUE arguments of each library.
var clientSettings = map[string][]string{}

func init() {
	flag.Func("set", "a client setting as LIBRARY:KEY=VALUE, or manual for those that the manual advises; repeatable",
		addClientSetting)
}

func addClientSetting(text string) error {
	if text == "manual" {
		return addAdvisedSettings()
	}
	library, setting, _ := strings.Cut(text, ":")
	if clientCommands[library] == nil || !strings.Contains(setting, "=") {
		return errors.New("want java, librdkafka or franz-go, a colon, and KEY=VALUE")
	}
	clientSettings[library] = append(clientSettings[library], setting)
	return nil
}

// addAdvisedSettings reads the manual's table, in which a setting is `key=value` or `kgo.Option(N*time.Second)`.
func addAdvisedSettings() error {
	page, err := os.ReadFile("../../../../docs/operations/outages.md")
	if err != nil {
		return err
	}
	toSettings := strings.NewReplacer("`", "", ",", "", "kgo.", "", "(", "=", "*time.Second)", "s")
	for library := range clientCommands {
		row := regexp.MustCompile(`(?mi)^\| ` + library + " \\| (`[^|]*)").FindSubmatch(page)
		if row == nil {
			return fmt.Errorf("the manual has no settings for %s", library)
		}
		clientSettings[library] = append(clientSettings[library], strings.Fields(toSettings.Replace(string(row[1])))...)
	}
	return nil
}

// startClient starts the program of a library, and returns the streams that show the progress of its four parts.
func (b *testbed) startClient(library string, firstLeader, coordinator host) []stream {
	b.createTopic(library, firstLeader)
	b.createTopic(library+"-copy", firstLeader)
	cmd := clientHost.command(slices.Concat(clientCommands[library], []string{
		b.bootstrap(),
		b.coordinatedBy(coordinator, groupID, library+"-consumer"),
		b.coordinatedBy(coordinator, groupID, library+"-relay"),
		b.coordinatedBy(coordinator, transactionalID, library),
	}, clientSettings[library])...)
	stdout, err := cmd.StdoutPipe()
	must(b.t, err)
	p := spawn(b.t, library, cmd)
	go func() {
		for lines := bufio.NewReader(stdout); ; {
			s := stream{client: library}
			var e event
			if _, err := fmt.Fscanln(lines, &s.step, &e.partition, &e.key); err != nil {
				log.Fatalf("read the output of %s: %v\n%s", library, err, p.Tail(2000))
			}
			b.events.add(s, e.partition, e.key)
		}
	}()
	return []stream{{library, acked}, {library, committed}, {library, relayed}, {library, inspected}}
}
