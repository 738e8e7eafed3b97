package chaoscmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
)

func callHTTP(method, url, body string, result any) error {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 || bytes.Contains(text, []byte(`"error":"`)) {
		return errors.Join(err, errors.New(string(text)))
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(text, result)
}

// relayOverHTTP copies the input to the output through the HTTP proxy. If careless, it ignores the result of a send.
func relayOverHTTP(careless bool) error {
	proxy := os.Getenv("KAFKA_REST_URL")
	consumer := proxy + "/consumers/g/instances/c"
	err := errors.Join(callHTTP("POST", proxy+"/consumers/g", `{"name":"c","auto.offset.reset":"earliest","auto.commit.enable":false}`, nil),
		callHTTP("POST", consumer+"/subscription", `{"topics":["input"]}`, nil))
	for err == nil {
		var records []struct {
			Key   string `json:"key"`
			Value string `json:"value"`
		}
		if err = callHTTP("GET", consumer+"/records", "", &records); len(records) == 0 {
			continue
		}
		body, _ := json.Marshal(map[string]any{"records": records})
		if err = callHTTP("POST", proxy+"/topics/output", string(body), nil); err == nil || careless {
			err = callHTTP("POST", consumer+"/offsets", "", nil)
		}
	}
	return err
}
