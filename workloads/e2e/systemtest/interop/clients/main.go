// Command clients tests sarama and kafka-go against a broker. Package interop
// describes its arguments and output.
package main

import (
	"fmt"
	"os"
	"strings"
)

func main() {
	if len(os.Args) == 4 && os.Args[1] == "driver" {
		d := driver{brokers: strings.Split(os.Args[2], ","), topic: os.Args[3]}
		d.run()
		return
	}
	if len(os.Args) > 2 && os.Args[1] == "read" {
		if err := read(os.Args[2], os.Args[3:]); err != nil {
			fmt.Fprintf(os.Stderr, "%v: %v\n", os.Args[1:], err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) > 2 && os.Args[1] == "member" {
		if err := member(os.Args[2:]); err != nil {
			fmt.Fprintf(os.Stderr, "%v: %v\n", os.Args[1:], err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: clients sarama|kafka-go ADDRESS PREFIX\n       clients member sarama|kafka-go ADDRESS TOPIC GROUP STRATEGY [VERSION]\n"+
			"       clients read sarama|kafka-go ADDRESS TOPIC FROM LAST FETCH_BYTES\n       clients driver ADDRESSES TOPIC")
		os.Exit(2)
	}
	run := map[string]func(addr, prefix string) error{"sarama": runSarama, "kafka-go": runKafkaGo}[os.Args[1]]
	if run == nil {
		fmt.Fprintf(os.Stderr, "no client %q\n", os.Args[1])
		os.Exit(2)
	}
	if err := run(os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
}

// member consumes as a group member with the client that args[0] names.
func member(args []string) error {
	switch {
	case len(args) == 6 && args[0] == "sarama":
		return saramaMember(args[1], args[2], args[3], args[4], args[5])
	case len(args) == 5 && args[0] == "kafka-go":
		return kafkaGoMember(args[1], args[2], args[3], args[4])
	}
	return fmt.Errorf("no such member")
}

func key(i int) []byte   { return fmt.Appendf(nil, "k-%d", i) }
func value(i int) []byte { return fmt.Appendf(nil, "v-%d%s", i, strings.Repeat(".", 100)) }

// checkRecord returns an error unless the offset, key and value are those of the i-th record written.
func checkRecord(i int, offset int64, k, v []byte) error {
	if offset != int64(i) || string(k) != string(key(i)) || string(v) != string(value(i)) {
		return fmt.Errorf("record %d: offset %d, key %q, value %.20q", i, offset, k, v)
	}
	return nil
}

// reportOK and reportWrote print the result lines that package interop parses.
func reportOK(format string, args ...any) { fmt.Printf("ok "+format+"\n", args...) }

func reportWrote(topic string, n int, codec string) { fmt.Printf("wrote %s %d %s\n", topic, n, codec) }

// records is the number of records that each case writes.
const records = 500
