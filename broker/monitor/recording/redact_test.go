package recording

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestSecretSettingsAreRedacted(t *testing.T) {
	for _, d := range metadata.BrokerConfigs() {
		const value = "the value"
		for _, req := range []kmsg.Request{
			&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
				Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: d.Name, Value: new(value)}},
			}}},
			&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: d.Name, Value: new(value)}},
			}}},
		} {
			switch recorded := bytes.Contains(appendRedacted(nil, req), []byte(value)); {
			case recorded && d.Sensitive:
				t.Errorf("%T: %s is recorded", req, d.Name)
			case !recorded && !d.ReadOnly:
				t.Errorf("%T: a replay needs the value of %s", req, d.Name)
			case !bytes.Contains(req.AppendTo(nil), []byte(value)):
				t.Errorf("%T: the request was modified", req)
			}
		}
	}
}

func TestDeletedSecretKeepsItsNullValue(t *testing.T) {
	if got := redactSetting("ssl.key.password", nil); got != nil {
		t.Errorf("got %q", *got)
	}
}

func TestDeadLettersAreRedacted(t *testing.T) {
	records := []byte("user records")
	req := &kmsg.ProduceRequest{Version: 13, Topics: []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}}
	if bytes.Contains(appendRedacted(nil, req), records) || !bytes.Contains(req.AppendTo(nil), []byte("user records")) {
		t.Error("the records are recorded, or the request was modified")
	}
}

func TestExportedKeysAreRedacted(t *testing.T) {
	key := []byte("the stored key")
	infos := make([]kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo, 1)
	backupwire.Keys{StoredKey: key}.Set(&infos[0].UnknownTags)
	resp := &kmsg.DescribeUserSCRAMCredentialsResponse{Results: []kmsg.DescribeUserSCRAMCredentialsResponseResult{{CredentialInfos: infos}}}
	if bytes.Contains(appendRedacted(nil, resp), key) || !bytes.Contains(resp.AppendTo(nil), key) {
		t.Error("the key is recorded, or the response was modified")
	}
}

func TestLinkCredentialsAreRedacted(t *testing.T) {
	password := []byte("password")
	credentials := bytes.Repeat(password, 100)
	change := linkwire.Change{Secret: credentials}.Request()
	call := linkwire.Call{Secret: credentials}.Request()
	call.Version = 4
	for _, req := range []kmsg.Request{
		change, call, &kmsg.EnvelopeRequest{RequestData: wire.AppendRequest(nil, 0, "", change)[wire.PrefixSize:]},
		&wire.QuorumMessages{Messages: [][]byte{metadata.Encode([]metadata.Record{&metadata.Link{Secret: credentials}})}},
	} {
		if bytes.Contains(appendRedacted(nil, req), password) || !bytes.Contains(req.AppendTo(nil), password) {
			t.Errorf("%T: the credentials are recorded, or the request was modified", req)
		}
	}
}
