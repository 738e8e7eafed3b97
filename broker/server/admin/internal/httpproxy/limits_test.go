package httpproxy

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

func TestConsumersExpireAndAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := &consumerTable{byKey: map[consumerKey]*consumer{}}
		defer table.close()
		add := func(principal, name string) error {
			return table.add(&consumer{key: consumerKey{principal, "g", name}, owner: principal, turn: make(chan struct{}, 1)})
		}
		for i := range maxConsumers {
			if err := add(fmt.Sprint(i%4), fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		if err := add("other", "x"); access.CodeOf(err) != codeTooManyRequests {
			t.Errorf("above the limit: %v", err)
		}
		// Only idle time counts, and each request starts it again.
		key := consumerKey{"0", "g", "0"}
		for range 2 {
			time.Sleep(consumerIdleTimeout - time.Second)
			c, err := table.acquire(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(requestTimeout)
			table.release(c)
		}
		if err := add("other", "x"); err != nil {
			t.Errorf("after the others have expired: %v", err)
		}
		time.Sleep(consumerIdleTimeout + time.Second)
		if _, err := table.acquire(t.Context(), key); access.CodeOf(err) != codeConsumerNotFound {
			t.Errorf("after the idle timeout: %v", err)
		}
	})
}

func FuzzBody(f *testing.F) {
	for _, seed := range []string{
		`{"records":[{"key":"QQ==","value":{"a":[1]},"partition":1},null,7,{"x":1}]}`,
		`{"value_schema":"\"int\"","key_schema_id":1,"records":[{"value":null}]}`,
		`{"name":"n","format":"json","auto.commit.enable":false,"fetch.min.bytes":"5"}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		isClientError := func(err error) bool { return fmt.Sprint(access.CodeOf(err))[0] == '4' }
		var fields map[string]json.RawMessage
		if decodeJSON(text, &fields) == nil {
			if cfg, err := parseConsumerConfig(fields, 0); err == nil && (!isValidName(cfg.name) || !cfg.format.isValid()) || err != nil && !isClientError(err) {
				t.Fatalf("%+v, %v", cfg, err)
			}
		}

		body, err := parseProduceBody(text)
		if err != nil {
			if !isClientError(err) {
				t.Fatal(err)
			}
			return
		}
		// Each element gets a result, and what is stored as JSON is JSON.
		var elements []json.RawMessage
		if err := json.Unmarshal(body.Records, &elements); err != nil || !json.Valid(text) || len(elements) != len(body.records) {
			t.Fatalf("%d records of %d, %v", len(body.records), len(elements), err)
		}
		for _, element := range body.records {
			record, err := element.encode("t", anyPartition, encodeBinary, encodeJSON)
			if err != nil && !isClientError(err) || err == nil && record.Value != nil && !json.Valid(record.Value) {
				t.Fatalf("%+v, %v", record, err)
			}
		}
	})
}
