package copies

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// handlerTransport passes requests to a handler, and counts the bytes of their bodies.
type handlerTransport struct {
	handler http.Handler
	sent    int
}

func (h *handlerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, err
	}
	h.sent += len(body)

	received := httptest.NewRequest(req.Method, req.URL.String(), bytes.NewReader(body))
	received.Header = req.Header
	w := httptest.NewRecorder()
	h.handler.ServeHTTP(w, received)
	return w.Result(), nil
}

func TestSendLargeMessage(t *testing.T) {
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: 1}, N: 1}
	first, second := bytes.Repeat([]byte("one\n"), maxData/4), bytes.Repeat([]byte("two\n"), 1000)
	log := slices.Concat(first, second)
	sum, _ := readChecksum(bytes.NewReader(log))
	chunks := []Chunk{
		{Ref: ref, Known: true}, {Ref: ref, Data: first}, {Ref: ref, Offset: maxData, Data: second},
		{Ref: ref, Offset: syncOffset, Data: sum.encode()},
	}

	for name, oldRelease := range map[string]bool{"this release": false, "old release": true} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(cluster *testCluster) {
				cluster.add("n1")
				n := cluster.nodes["n1"]
				transport := &handlerTransport{handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
					if oldRelease { // it decodes every body as one value
						req.Header.Del("Content-Type")
					}
					n.replicator.ServeHTTP(w, req)
				})}

				response, err := Send(t.Context(), transport, "n2", "http://n1/", chunks)
				if want := []int64{0, maxData, sum.size, sum.size}; err != nil || !slices.Equal(response.Sizes, want) {
					cluster.t.Fatalf("sizes = %v, %v; want %v", response.Sizes, err, want)
				}
				if replica, _ := n.replicas.Find(ref.Job, ref.N); read(cluster.t, replica.Path) != string(log) {
					cluster.t.Error("the replica differs from the log")
				}
				if !oldRelease && transport.sent > len(log)/10 {
					cluster.t.Errorf("sent %d bytes for %d bytes of repeated lines", transport.sent, len(log))
				}
			})
		})
	}
}

func TestInvalidStream(t *testing.T) {
	encode := func(size int) []byte {
		body, _ := io.ReadAll(&streamEncoder{chunks: []Chunk{{Data: make([]byte, size)}}})
		return body
	}
	valid := encode(maxData)
	uncompressed, _ := encoding.Marshal(Chunk{Data: []byte("plain text")})

	for name, body := range map[string][]byte{
		"truncated": valid[:len(valid)-1], "too large": encode(maxData + 1), "uncompressed": uncompressed,
	} {
		err := readStream(bytes.NewReader(body), func(Chunk) error {
			t.Errorf("%s: a chunk was accepted", name)
			return nil
		})
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestLargeBacklogIsSentEarly(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		small, large := cluster.nodes["n1"].startAttempt(1), cluster.nodes["n1"].startAttempt(2)
		small.w.Printf("one")
		large.w.Printf("%s", strings.Repeat(strings.Repeat("x", 1023)+"\n", 2<<10))
		advance(200 * time.Millisecond)

		if text, _ := cluster.replicaOf(large, "n1"); text != read(t, large.path) {
			t.Errorf("the replica of the large log has %d bytes", len(text))
		}
		if text, _ := cluster.replicaOf(small, "n1"); text != "" {
			t.Errorf("the small log was sent before its interval: %q", text)
		}
	})
}

// TestSyncTakesOverFromPeriodicSends ends a log while a slow peer is receiving it.
func TestSyncTakesOverFromPeriodicSends(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		const latency = 100 * time.Millisecond
		cluster.add("n1", "n2")
		cluster.locked(func() { cluster.nodes["n2"].delay = latency })
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("%s", strings.Repeat(strings.Repeat("x", 1023)+"\n", 3*maxBatch>>10))
		advance(10*latency + latency/2)

		var before, sent int
		cluster.locked(func() { before = cluster.messages })
		if _, err := n.sync(a); err != nil {
			t.Fatal(err)
		}
		cluster.locked(func() { sent = cluster.messages - before })
		if sent != 3 {
			t.Errorf("%d messages were sent for the rest of the log, which fills 3", sent)
		}
	})
}
