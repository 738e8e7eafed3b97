package config

import (
	"os"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
)

// Package metadata has its own list of the keys that only the host reads, for AlterConfigs.
func TestAlterConfigsKnowsEveryStaticKey(t *testing.T) {
	list, err := os.ReadFile("testdata/kafka_keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	keys, effective := map[string]string{}, map[string]bool{} // keys has a value to try
	for line := range strings.Lines(string(list)) {
		if setting, ok := strings.CutPrefix(strings.TrimSpace(line), "broker "); ok {
			key, value, _ := strings.Cut(setting, "=")
			keys[key] = value
		}
	}
	for _, prefix := range ignoredPrefixes {
		keys[prefix+"x"] = ""
	}
	for _, d := range hostKeys {
		keys[d.Name], effective[d.Name] = d.Default, !d.Inert
	}
	for _, k := range security.Keys() {
		if k.Doc != "" {
			keys[k.Name], effective[k.Name] = k.Default, true
		}
	}
	// As a dynamic setting it would declare providers for dynamic values, which are never resolved.
	effective[providersKey] = false
	for key, value := range keys {
		switch err := metadata.ValidateDynamic(1, metadata.Config{Name: key, Value: value}); {
		case err != nil && strings.Contains(err.Error(), "unknown broker config"):
			t.Errorf("%v; add it to hostPrefixes in package metadata", err)
		case err == nil && effective[key] && isHostKey(key):
			t.Errorf("AlterConfigs accepts %s, which only takes effect at startup", key)
		}
	}
}
