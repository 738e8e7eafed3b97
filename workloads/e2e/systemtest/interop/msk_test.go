//go:build interop

package interop

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

// TestMSKSignature compares pawl's AWS_MSK_IAM login with that of AWS's library. Neither opens a connection: the host
// name is only signed.
func TestMSKSignature(t *testing.T) {
	const host, id, secret = "b-1.example.abc123.c2.kafka.eu-west-1.amazonaws.com", "fixed-id", "fixed/secret+key"
	jars, classes := fetchJars(t, "testdata/msk-iam"), t.TempDir()
	command{args: []string{"javac", "-proc:none", "-cp", jars, "-d", classes, "testdata/msk-iam/Sign.java"}}.output(t)
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": id, "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": filepath.Join(classes, "config"), "AWS_SHARED_CREDENTIALS_FILE": filepath.Join(classes, "credentials"),
	} {
		t.Setenv(name, value)
	}
	for _, token := range []string{"", "fixed+session/token=="} {
		t.Setenv("AWS_SESSION_TOKEN", token)
		var want, got map[string]string
		out := command{args: java(classes+string(filepath.ListSeparator)+jars, "software.amazon.msk.auth.iam.internals.Sign", host, id, secret, token)}.output(t)
		check(t, json.Unmarshal([]byte(out), &want))
		signedAt, err := time.Parse("20060102T150405Z", want["x-amz-date"])
		check(t, err)
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(signedAt))
			_, mechanism, err := security.Host{AWSKeys: backend.AWSKeys()}.Client(security.Properties{"security.protocol": "SASL_SSL", "sasl.mechanism": "AWS_MSK_IAM"})
			check(t, err)
			_, message, err := mechanism.Authenticate(t.Context(), host+":9098")
			check(t, err)
			check(t, json.Unmarshal(message, &got))
		})
		if !maps.Equal(got, want) {
			t.Errorf("got\n%v\nwant\n%v", got, want)
		}
	}
}
