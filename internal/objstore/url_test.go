package objstore

import (
	"strings"
	"testing"
)

var validURLs = map[string]URL{
	"s3://logs":            {Bucket: "logs"},
	"s3://logs/a/b/":       {Bucket: "logs", Prefix: "a/b"},
	"file:///mnt/a%20b/./": {Dir: "/mnt/a b"},
	"s3://logs/a?region=eu-west-1&endpoint=http://[::1]:9000/": {Bucket: "logs", Prefix: "a", Endpoint: "http://[::1]:9000", Region: "eu-west-1"},

	"azblob://acme/logs-1/a/b/":                           {Account: "acme", Bucket: "logs-1", Prefix: "a/b"},
	"azblob://acme/logs?endpoint=https://acme/":           {Account: "acme", Bucket: "logs", Endpoint: "https://acme"},
	"azblob://acme/logs?endpoint=http://[::1]:9000/acme/": {Account: "acme", Bucket: "logs", Endpoint: "http://[::1]:9000/acme"},
}

func TestParseURL(t *testing.T) {
	for text, want := range validURLs {
		if got, err := ParseURL(text); got != want || err != nil {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "/mnt", "gs://logs", "s3://", "s3:logs", "s3://host:9000/logs", "s3://logs/../a", "s3://logs/a b", "s3://logs#a",
		"file://mnt/a", "file:mnt", "file:///mnt?region=a", "s3://logs?endpoint=host", "s3://logs?endpoint=http://host/path",
		"s3://logs?region=", "s3://logs?region=a&region=b",
		"s3://id:hush@logs", "s3://id:hush/x@logs", "s3://logs?key=hush", "s3://logs?hush", "s3://logs?endpoint=http://id:hush@host",
		"azblob://acme", "azblob://acme.example/logs", "azblob://ac-me/logs", "azblob://acme/Logs", "azblob://acme/lo--gs", "azblob://acme/logs-",
		"azblob://acme/logs/a./b", "azblob://acme/logs//a", "azblob://acme/logs?region=a", "azblob://acme/logs?endpoint=http://host/other",
		"azblob://acme:hush@acme/logs", "azblob://acme/logs?sv=1&sig=hush", "azblob://acme/logs?endpoint=http://host/acme?sig=hush",
	} {
		if _, err := ParseURL(text); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: error %v", text, err)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	for text := range validURLs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := ParseURL(text)
		if err != nil {
			return
		}
		if again, err := ParseURL(u.String()); again != u || err != nil || (u.Dir == "") == (u.Bucket == "") {
			t.Errorf("%q gives %+v, and its text gives %+v, %v", text, u, again, err)
		}
	})
}
