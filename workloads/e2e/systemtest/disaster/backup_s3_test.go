//go:build s3

package disaster

import (
	"crypto/rand"
	"os"
	"testing"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// s3URL returns a new prefix on the server that .ci/with-s3 has started.
func s3URL(t *testing.T) objstore.URL {
	u, err := objstore.ParseURL(os.Getenv("TEST_S3_URL"))
	if err != nil {
		t.Fatalf("TEST_S3_URL: %v; run make interop SUITE=s3", err)
	}
	u.Prefix = rand.Text()
	return u
}

func TestS3PipelineFinishesAfterRestore(t *testing.T) { testPipeline(t, s3URL(t).String(), 5) }

func TestS3BackupErrorsAreNamed(t *testing.T) {
	c := startSingle(t)
	u := s3URL(t)
	missing := u
	missing.Bucket = "missing"
	c.expect(1, "backup create --retry-for 0s --to "+missing.String(), "s3://missing", "bucket not found")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	c.expect(1, "backup create --retry-for 0s --to "+u.String(), u.Prefix, objstore.ErrDenied.Error())
}
