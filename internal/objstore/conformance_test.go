package objstore_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
	_ "github.com/pawlbroker/pawl/internal/objstore/backend/azure"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
)

// serverURL returns a new prefix on the server of make interop SUITE=s3 or make interop SUITE=azure, or skips the test.
func serverURL(t *testing.T, kind string) objstore.URL {
	text := os.Getenv("TEST_" + strings.ToUpper(kind) + "_URL")
	if text == "" {
		t.Skip("needs a server; run make interop SUITE=" + kind)
	}
	u, err := objstore.ParseURL(text)
	must(t, err)
	u.Prefix = "conformance/" + rand.Text()
	return u
}

func open(t *testing.T, u objstore.URL) objstore.Store {
	client, err := backend.Open(u)
	must(t, err)
	return client.Store(t.Context())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestConformance checks the contract of Store on each implementation.
func TestConformance(t *testing.T) {
	stores := map[string]func(*testing.T) objstore.Store{
		"directory": func(t *testing.T) objstore.Store { return open(t, objstore.URL{Dir: t.TempDir()}) },
		"s3":        func(t *testing.T) objstore.Store { return open(t, serverURL(t, "s3")) },
		"azure":     func(t *testing.T) objstore.Store { return open(t, serverURL(t, "azure")) },
		"simulated": func(*testing.T) objstore.Store {
			s := simstore.New(mathrand.New(mathrand.NewPCG(1, 2)), func() time.Duration { return 0 })
			s.Faults.ShortPagePercent = 50
			return s
		},
	}
	checks := map[string]func(*testing.T, objstore.Store){
		"ranges": checkRanges, "replace and delete": checkReplaceAndDelete, "failed body": checkFailedBody,
		"prefixes": checkPrefixes, "pages": checkPages, "invalid arguments": checkInvalidArguments,
	}
	for name, newStore := range stores {
		for checkName, check := range checks {
			t.Run(name+"/"+checkName, func(t *testing.T) { check(t, newStore(t)) })
		}
	}
}

func checkRanges(t *testing.T, s objstore.Store) {
	for _, size := range []int64{0, 1, 1000, 9<<20 + 1} {
		key, object := fmt.Sprintf("a/%d", size), make([]byte, size)
		rand.Read(object)
		must(t, objstore.PutBytes(s, key, object))
		for _, offset := range []int64{0, size / 2, max(size-1, 0), size, size + 1} {
			for _, maxBytes := range []int64{1, 500, 1 << 40} {
				got, err := s.Get(key, offset, maxBytes)
				if want := object[min(offset, size):min(offset+maxBytes, size)]; err != nil || !bytes.Equal(got, want) {
					t.Errorf("%d bytes at %d of %d: got %d bytes, error %v; want %d", maxBytes, offset, size, len(got), err, len(want))
				}
			}
		}
		if _, err := objstore.GetExact(s, key, 0, size+1); !errors.Is(err, objstore.ErrCorrupt) || !strings.Contains(err.Error(), key) {
			t.Errorf("GetExact beyond the end of %s: %v", key, err)
		}
	}
}

func checkReplaceAndDelete(t *testing.T, s objstore.Store) {
	const key = "a/b/c"
	must(t, objstore.PutBytes(s, key, []byte("the first")))
	must(t, s.Put(key, strings.NewReader("second, and more"), 6))
	if got, err := s.Get(key, 0, 100); err != nil || string(got) != "second" {
		t.Errorf("got %q, %v", got, err)
	}
	must(t, s.Delete(key))
	must(t, s.Delete(key))
	must(t, s.Delete("never/written"))
	if _, err := s.Get(key, 0, 1); !errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), key) {
		t.Errorf("get after delete: %v", err)
	}
	expectKeys(t, s, "")
}

type failingBody struct{ err error }

func (b failingBody) ReadAt([]byte, int64) (int, error) { return 0, b.err }

func checkFailedBody(t *testing.T, s objstore.Store) {
	errDisk := errors.New("disk error")
	if err := s.Put("a", failingBody{errDisk}, 10); !errors.Is(err, errDisk) || objstore.StoreFailed(err) {
		t.Errorf("unreadable body: %v", err)
	}
	if err := s.Put("b", strings.NewReader("short"), 10); !errors.Is(err, io.ErrUnexpectedEOF) || objstore.StoreFailed(err) {
		t.Errorf("short body: %v", err)
	}
	expectKeys(t, s, "")
}

func checkPrefixes(t *testing.T, s objstore.Store) {
	keys := []string{"a-b", "a/b", "a/c/d", "a/cd", "ab", "b=1/x_y.Z"}
	for _, key := range keys {
		must(t, objstore.PutBytes(s, key, []byte(key)))
	}
	expectKeys(t, s, "", keys...)
	expectKeys(t, s, "a", keys[:5]...)
	expectKeys(t, s, "a/", "a/b", "a/c/d", "a/cd")
	expectKeys(t, s, "a/c", "a/c/d", "a/cd")
	expectKeys(t, s, "a/c/", "a/c/d")
	expectKeys(t, s, "ab", "ab")
	expectKeys(t, s, "c/")
}

// checkPages deletes the objects of each page before it asks for the next, as a cleanup does.
func checkPages(t *testing.T, s objstore.Store) {
	var want, got []string
	for i := range objstore.MaxPageObjects + 10 {
		key := fmt.Sprintf("p/%d/%04d", i%3, i)
		must(t, objstore.PutBytes(s, key, []byte(key)))
		want = append(want, key)
	}
	slices.Sort(want)
	expectKeys(t, s, "p/", want...)
	for token, more := "", true; more; more = token != "" {
		page, err := s.List("p/", token)
		must(t, err)
		if len(page.Objects) > objstore.MaxPageObjects {
			t.Errorf("a page has %d objects", len(page.Objects))
		}
		for _, o := range page.Objects {
			must(t, s.Delete(o.Key))
			got = append(got, o.Key)
		}
		token = page.Next
	}
	if len(got) != len(want) {
		t.Errorf("listed %d objects while deleting them, want %d", len(got), len(want))
	}
	expectKeys(t, s, "")
}

func checkInvalidArguments(t *testing.T, s objstore.Store) {
	var errs []error
	second := func(_ any, err error) error { return err }
	for _, key := range []string{"/a", "a//b", "../a", "a/.b", "a b", "é", strings.Repeat("a", 256)} {
		errs = append(errs, objstore.PutBytes(s, key, nil), second(s.Get(key, 0, 1)), s.Delete(key), second(s.List(key, "")))
	}
	errs = append(errs, s.Delete(""), s.Put("a", nil, -1), s.Put("a", nil, objstore.MaxObjectBytes+1),
		second(s.Get("a", -1, 1)), second(s.Get("a", 0, 0)), second(s.Get("a", 1<<62, 1<<62)))
	for i, err := range errs {
		if err == nil || objstore.StoreFailed(err) || errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("call %d: %v", i, err)
		}
	}
	expectKeys(t, s, "")
}

// expectKeys checks a listing of objects whose content is their key.
func expectKeys(t *testing.T, s objstore.Store, prefix string, want ...string) {
	t.Helper()
	objects, err := objstore.ListAll(s, prefix)
	must(t, err)
	var got []string
	for _, o := range objects {
		got = append(got, o.Key)
		if o.Size != int64(len(o.Key)) {
			t.Errorf("%s has size %d", o.Key, o.Size)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("list %q: got %d keys %.200q, want %d", prefix, len(got), fmt.Sprint(got), len(want))
	}
}

// requestsButPut returns the errors of a get, a list and a delete.
func requestsButPut(s objstore.Store) []error {
	_, getErr := s.Get("a/b", 0, 1)
	_, listErr := s.List("a/", "")
	return []error{getErr, listErr, s.Delete("a/b")}
}

func allRequests(s objstore.Store) []error {
	return append(requestsButPut(s), objstore.PutBytes(s, "a/b", []byte("x")))
}

// expectAll checks that each error matches target, and names the culprit.
func expectAll(t *testing.T, errs []error, target error, culprit string) {
	t.Helper()
	for i, err := range errs {
		if !errors.Is(err, target) || !strings.Contains(err.Error(), culprit) {
			t.Errorf("request %d: got %v, want %q with %q", i, err, target, culprit)
		}
	}
}

func TestMissingBucket(t *testing.T) {
	t.Run("directory", func(t *testing.T) {
		dir := t.TempDir() + "/not-mounted"
		expectAll(t, allRequests(open(t, objstore.URL{Dir: dir})), objstore.ErrNoBucket, dir)
	})
	t.Run("s3", func(t *testing.T) {
		u := serverURL(t, "s3")
		u.Bucket = "absent"
		// SeaweedFS would create the bucket for a put.
		expectAll(t, requestsButPut(open(t, u)), objstore.ErrNoBucket, "absent")
	})
	t.Run("azure", func(t *testing.T) {
		u := serverURL(t, "azure")
		u.Bucket = "absent"
		expectAll(t, allRequests(open(t, u)), objstore.ErrNoBucket, "no container absent")
	})
}

func TestWrongCredentials(t *testing.T) {
	for variable, code := range map[string]string{"AWS_ACCESS_KEY_ID": "InvalidAccessKeyId", "AWS_SECRET_ACCESS_KEY": "SignatureDoesNotMatch"} {
		t.Run(variable, func(t *testing.T) {
			const wrong = "not-the-right-one"
			t.Setenv(variable, wrong)
			errs := allRequests(open(t, serverURL(t, "s3")))
			expectAll(t, errs, objstore.ErrDenied, code)
			if text := fmt.Sprint(errs); strings.Contains(text, wrong) {
				t.Errorf("the errors quote a credential: %s", text)
			}
		})
	}
}

func TestAzureCredentials(t *testing.T) {
	u, sas := serverURL(t, "azure"), os.Getenv("TEST_AZURE_SAS_TOKEN")
	openWith := func(key, sas string) objstore.Store {
		t.Setenv("AZURE_STORAGE_KEY", key)
		t.Setenv("AZURE_STORAGE_SAS_TOKEN", sas)
		return open(t, u)
	}
	checkReplaceAndDelete(t, openWith("", "?"+sas))
	checkPrefixes(t, openWith("", sas))
	const wrong = "d3Jvbmcga2V5"
	for _, s := range []objstore.Store{openWith(wrong, ""), openWith("", strings.Replace(sas, "sig=", "sig="+wrong, 1))} {
		errs := allRequests(s)
		expectAll(t, errs, objstore.ErrDenied, "HTTP 403 Auth")
		if text := fmt.Sprint(errs); strings.Contains(text, wrong) {
			t.Errorf("the errors quote a credential: %s", text)
		}
	}
}
