package config

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestKubernetesServiceVariablesAreIgnored(t *testing.T) {
	var environ []string
	for _, service := range []string{"PAWL", "PAWL_HEADLESS", "KAFKA", "KAFKA_METRICS", "KAFKA_SSL", "KAFKA_ZOOKEEPER"} {
		for suffix := range strings.FieldsSeq(`SERVICE_HOST=127.0.0.1 SERVICE_PORT=9092 SERVICE_PORT_TCP_CLIENT=9092 PORT=tcp://127.0.0.1:9092
			PORT_9092_TCP=tcp://127.0.0.1:9092 PORT_9092_TCP_PROTO=tcp PORT_9092_TCP_PORT=9092 PORT_53_UDP_ADDR=::1`) {
			environ = append(environ, service+"_"+suffix)
		}
	}
	want, _ := load(t, "", nil)
	if got, err := load(t, "", environ); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want the defaults", got, err)
	}
	if _, err := load(t, "", []string{"PAWL_PORT=9092"}); !errors.Is(err, ErrUnknown) {
		t.Errorf("PAWL_PORT set by a user: got %v, want ErrUnknown", err)
	}
}

func TestSavedPropertiesFiles(t *testing.T) {
	const clean = "num.partitions=4\n# comment\n\nbroker.rack=Z\\\n  ürich\\ud83d\\ude00\n"
	utf16 := []byte{0xff, 0xfe}
	for _, r := range clean {
		utf16 = append(utf16, byte(r), 0)
	}
	for name, file := range map[string]string{
		"clean":        clean,
		"BOM":          "\ufeff" + clean,
		"concatenated": "\ufeff# first file\n\ufeff" + clean,
		"CRLF":         strings.ReplaceAll(clean, "\n", "\r\n"),
		"CR":           strings.ReplaceAll(clean, "\n", "\r"),
		"Latin-1":      strings.ReplaceAll(clean, "ü", "\xfc"),
		"UTF-16":       string(utf16),
	} {
		if s, err := load(t, file, nil); err != nil || s.NumPartitions != 4 || s.Rack != "Zürich😀" {
			t.Errorf("%s: got %d partitions, rack %q, %v", name, s.NumPartitions, s.Rack, err)
		}
	}
	for _, file := range []string{string(utf16[2:]), "# appended to by PowerShell\n" + string(utf16[2:])} {
		if _, err := load(t, file, nil); err == nil || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%q: got %v, want an error that names UTF-16", file, err)
		}
	}
}
