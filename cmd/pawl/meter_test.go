package main

import (
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// traffic counts requests, and the bytes in both directions.
type traffic struct{ requests, bytes int }

// httpRequests stands for the registry among the keys of Kafka's APIs.
const httpRequests kmsg.Key = -1

// meter is a proxy that counts the traffic of a node's client listener and of its registry.
type meter struct {
	brokers, registry string // the proxy's own addresses

	mu       sync.Mutex
	byAPI    map[kmsg.Key]traffic
	withheld map[kmsg.Key]bool // these requests are not forwarded
}

func startMeter(t *testing.T, broker, registry string) *meter {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &meter{brokers: listener.Addr().String(), byAPI: map[kmsg.Key]traffic{}, withheld: map[kmsg.Key]bool{}}
	t.Cleanup(func() { listener.Close() }) // the connections end with the node
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go m.forward(client, broker)
		}
	}()

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry})
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		proxy.ServeHTTP(response, r)
		m.add(httpRequests, traffic{1, len(r.RequestURI) + int(r.ContentLength) + response.Body.Len()})
		w.WriteHeader(response.Code)
		w.Write(response.Body.Bytes())
	}))
	t.Cleanup(web.Close)
	m.registry = web.URL
	return m
}

func (m *meter) forward(client net.Conn, addr string) {
	defer client.Close()
	broker, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	var keys sync.Map // by correlation id
	go func() {
		defer broker.Close()
		for frame := readFrame(client); frame != nil; frame = readFrame(client) {
			key := kmsg.Key(binary.BigEndian.Uint16(frame[4:]))
			keys.Store(binary.BigEndian.Uint32(frame[8:]), key)
			if !m.add(key, traffic{1, len(frame)}) {
				broker.Write(frame) // after an error, the other direction ends too
			}
		}
	}()
	for frame := readFrame(broker); frame != nil; frame = readFrame(broker) {
		key, _ := keys.LoadAndDelete(binary.BigEndian.Uint32(frame[4:]))
		m.add(key.(kmsg.Key), traffic{0, len(frame)})
		client.Write(frame)
	}
}

// readFrame returns a request or a response with its size, or nil.
func readFrame(r io.Reader) []byte {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(r, frame[4:]); err != nil {
		return nil
	}
	return frame
}

func (m *meter) add(key kmsg.Key, more traffic) (withheld bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.byAPI[key] = m.byAPI[key].plus(more)
	return m.withheld[key]
}

func (m *meter) withhold(key kmsg.Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.withheld[key] = true
}

// take returns the traffic since its last call.
func (m *meter) take() map[kmsg.Key]traffic {
	m.mu.Lock()
	defer m.mu.Unlock()
	taken := m.byAPI
	m.byAPI = map[kmsg.Key]traffic{}
	return taken
}

func (a traffic) plus(b traffic) traffic { return traffic{a.requests + b.requests, a.bytes + b.bytes} }
