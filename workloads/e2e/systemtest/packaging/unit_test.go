package packaging

import (
	"regexp"
	"testing"
)

// With each of these settings, systemd deletes files of the service when it stops.
func TestUnitKeepsDataWhereverItIs(t *testing.T) {
	volatile := regexp.MustCompile(`(?m)^\s*(PrivateTmp|DynamicUser|TemporaryFileSystem|RuntimeDirectory)\s*=.*`)
	if settings := volatile.FindAllString(read(t, repository+"/deploy/debian/pawl.service"), -1); settings != nil {
		t.Errorf("the unit has %q", settings)
	}
}

func TestUnitRunsWhileNetworkFileSystemsAreMounted(t *testing.T) {
	if !regexp.MustCompile(`(?m)^After=.*\bremote-fs\.target`).MatchString(read(t, repository+"/deploy/debian/pawl.service")) {
		t.Error("the unit is not ordered after remote-fs.target")
	}
}
