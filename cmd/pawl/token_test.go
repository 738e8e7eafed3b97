package main

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/storage/codec"
)

// useToken creates, renews and describes a token through one broker, logs in with it, and shortens its life.
func useToken(d *developed, addr string) *kmsg.CreateDelegationTokenResponse {
	client, err := kgo.NewClient(append(d.credentials(), kgo.SeedBrokers(addr))...)
	if err != nil {
		d.t.Fatal(err)
	}
	defer client.Close()
	send := func(req kmsg.Request) kmsg.Response {
		resp, err := client.SeedBrokers()[0].Request(d.t.Context(), req)
		if err != nil {
			d.t.Fatal(err)
		}
		return resp
	}
	succeed := func(code int16) {
		d.t.Helper()
		if code != 0 {
			d.t.Fatal(kerr.ErrorForCode(code))
		}
	}
	token := send(&kmsg.CreateDelegationTokenRequest{}).(*kmsg.CreateDelegationTokenResponse)
	succeed(token.ErrorCode)
	succeed(send(&kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC}).(*kmsg.RenewDelegationTokenResponse).ErrorCode)
	succeed(send(&kmsg.DescribeDelegationTokenRequest{}).(*kmsg.DescribeDelegationTokenResponse).ErrorCode)
	d.until("admin", "user", "list", "-X", fmt.Sprintf(
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q tokenauth=true;",
		token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC)))
	succeed(send(&kmsg.ExpireDelegationTokenRequest{HMAC: token.HMAC, ExpiryPeriodMillis: 3_600_000}).(*kmsg.ExpireDelegationTokenResponse).ErrorCode)
	return token
}

// readFiles concatenates the files below dir.
func readFiles(t *testing.T, dir string) (all []byte) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if strings.HasSuffix(path, recording.Suffix) {
			data = decompressRecording(t, data)
		}
		all = append(all, data...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func decompressRecording(t *testing.T, data []byte) (items []byte) {
	const blockHeaderBytes = 12
	for len(data) > 0 {
		end := blockHeaderBytes + binary.BigEndian.Uint32(data)
		block, err := codec.Decompress(codec.Snappy, data[blockHeaderBytes:end], 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		items, data = append(items, block...), data[end:]
	}
	return items
}

func TestNoTokenOrKeyIsExposed(t *testing.T) {
	const key = "PLANTED-TOKEN-KEY"
	recordings, bundle := t.TempDir(), filepath.Join(t.TempDir(), "bundle.zip")
	d := develop(t, 3, "--secure", "--set", "delegation.token.secret.key="+key, "--set", "pawl.record.dir="+recordings, "--set", "pawl.log.level=DEBUG")
	secrets := [][]byte{[]byte(key)}
	var id string
	for _, addr := range d.Brokers { // two of them forward to the controller
		token := useToken(d, addr)
		secrets, id = append(secrets, token.HMAC[:18]), token.TokenID
	}
	// proof shows that the text is the real output.
	search := func(what, text, proof string) {
		if !strings.Contains(text, proof) {
			t.Errorf("%s lacks %q", what, proof)
		}
		for _, s := range secrets {
			for _, form := range []string{string(s), base64.StdEncoding.EncodeToString(s), fmt.Sprintf("%x", s), strings.Trim(fmt.Sprintf("%q", s), `"`)} {
				if strings.Contains(text, form) {
					t.Errorf("%s has the secret %q", what, form)
				}
			}
		}
	}
	d.ok("", "debug", "bundle", "--out", bundle, "--timeout", "1m")
	search("the bundle", readBundle(t, bundle), "delegation.token.secret.key")
	search("the export", d.ok("", "cluster", "export"), "admin")

	if err := errors.Join(d.cmd.Process.Signal(syscall.SIGTERM), d.cmd.Wait()); err != nil {
		t.Fatal(err)
	}
	search("the log", d.log.text(), id)
	search("the recordings", string(readFiles(t, recordings)), id)
	search("the data directory", string(readFiles(t, d.Nodes[0].DataDir)), id)
}
