package config

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestMemoryDefaultsFitTheLimit(t *testing.T) {
	for _, c := range []struct {
		limitMiB              int64
		env                   string
		budgetMiB, requestMiB int64
		warnings              int
	}{
		{0, "", 256, 100, 0},
		{8192, "", 256, 100, 0},
		{900, "", 225, 100, 2},
		{256, "", 64, 32, 3},
		{48, "", 32, 16, 4},
		{256, "PAWL_MEMORY_MAX=200MiB", 200, 100, 2},
		{256, "PAWL_SOCKET_REQUEST_MAX_BYTES=52428800", 100, 50, 2},
		{256, "PAWL_SOCKET_REQUEST_MAX_BYTES=1048576", 64, 1, 2},
		{0, "KAFKA_SOCKET_REQUEST_MAX_BYTES=209715200", 400, 200, 0},
		{1024, "KAFKA_SOCKET_REQUEST_MAX_BYTES=209715200", 400, 200, 0},
		{512, "KAFKA_MESSAGE_MAX_BYTES=90MiB", 182, 91, 3},
	} {
		f := Flags{MemoryLimitBytes: c.limitMiB << 20}
		f.Register(pflag.NewFlagSet("serve", pflag.ContinueOnError))
		got, err := f.Load([]string{c.env})
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		described := got.Broker.Int("socket.request.max.bytes")
		if got.MemoryMax != c.budgetMiB<<20 || described != c.requestMiB<<20 || int64(got.SocketRequestMaxBytes) != described || len(got.Warnings) != c.warnings {
			t.Errorf("%+v: budget %d, request size %d (described as %d), warnings %q", c, got.MemoryMax, got.SocketRequestMaxBytes, described, got.Warnings)
		}
	}
}

func TestCompactionBufferFitsTheLimit(t *testing.T) {
	for env, want := range map[string]int64{"": 32 << 20, "PAWL_LOG_CLEANER_DEDUPE_BUFFER_SIZE=100MiB": 100 << 20} {
		f := Flags{MemoryLimitBytes: 256 << 20}
		f.Register(pflag.NewFlagSet("serve", pflag.ContinueOnError))
		s, err := f.Load([]string{env})
		if got := s.Broker.Int("log.cleaner.dedupe.buffer.size"); got != want || err != nil {
			t.Errorf("%q: got %d, %v, want %d", env, got, err, want)
		}
	}
}

func TestDecompressionLimitFollowsTheSettings(t *testing.T) {
	for _, c := range []struct {
		limitMiB int64
		env      string
		wantMiB  int
	}{
		{0, "", 100},
		{128, "", 64},
		{0, "KAFKA_SOCKET_REQUEST_MAX_BYTES=300MiB", 300},
		{0, "KAFKA_MESSAGE_MAX_BYTES=300MiB", 300},
		{0, "KAFKA_MAX_DECOMPRESSED_MESSAGE_BYTES=300MiB", 301},
		{0, "KAFKA_MAX_DECOMPRESSED_MESSAGE_BYTES=2147483639", 100},
		{1024, "KAFKA_MESSAGE_MAX_BYTES=2147483647", 256},
	} {
		f := Flags{MemoryLimitBytes: c.limitMiB << 20}
		f.Register(pflag.NewFlagSet("serve", pflag.ContinueOnError))
		if got, err := f.Load([]string{c.env}); err != nil || got.MaxDecompressedBytes != c.wantMiB<<20 {
			t.Errorf("%+v: got %d, %v", c, got.MaxDecompressedBytes, err)
		}
	}
}

func TestTieredStorageFitsTheLimit(t *testing.T) {
	for _, c := range []struct {
		limitMiB, cacheMiB, objectMiB int64
		env, named                    string
	}{
		{0, 256, 32, "", ""},
		{2048, 256, 32, "", ""},
		{256, 32, 8, "", ""},
		{256, 64, 8, "PAWL_REMOTE_CACHE_BYTES=64MiB", ""},
		{256, 256, 8, "PAWL_REMOTE_CACHE_BYTES=256MiB", "pawl.remote.cache.bytes is 268435456"},
		{256, 64, 8, "PAWL_REMOTE_CACHE_BYTES=64MiB PAWL_MEMORY_MAX=200MiB", "pawl.memory.max is 209715200 and pawl.remote.cache.bytes is 67108864"},
	} {
		f := Flags{MemoryLimitBytes: c.limitMiB << 20}
		f.Register(pflag.NewFlagSet("serve", pflag.ContinueOnError))
		s, err := f.Load(append(strings.Fields(c.env), "PAWL_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true", "PAWL_REMOTE_URL=file:///objects"))
		if err != nil {
			t.Fatal(err)
		}
		cache, object := s.Broker.Int("pawl.remote.cache.bytes"), s.Broker.Int("pawl.remote.object.bytes")
		if cache != c.cacheMiB<<20 || object != c.objectMiB<<20 {
			t.Errorf("%+v: a cache of %d bytes, and objects of %d", c, cache, object)
		}
		if warned := strings.Contains(strings.Join(s.Warnings, "\n"), c.named+", more than half"); warned != (c.named != "") {
			t.Errorf("%+v: warnings %q", c, s.Warnings)
		}
	}
}
