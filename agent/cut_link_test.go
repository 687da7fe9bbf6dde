package agent

import (
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// brokerLink is a proxy for one connection. After a cut, it discards all data and closes nothing.
type brokerLink struct {
	url string
	cut atomic.Bool
}

type linkWriter struct {
	io.Writer
	link *brokerLink
}

func (w linkWriter) Write(p []byte) (int, error) {
	if w.link.cut.Load() {
		return len(p), nil
	}
	return w.Writer.Write(p)
}

func newBrokerLink(t *testing.T, brokerURL string) *brokerLink {
	u, err := url.Parse(brokerURL)
	if err != nil {
		t.Fatal(err)
	}
	broker, err := net.Dial("tcp", u.Host)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	u.Host = ln.Addr().String()
	link := &brokerLink{url: u.String()}

	var copying sync.WaitGroup
	copying.Go(func() {
		client, err := ln.Accept()
		if err != nil {
			return
		}
		defer client.Close()

		copying.Go(func() { _, _ = io.Copy(linkWriter{client, link}, broker) })
		_, _ = io.Copy(linkWriter{broker, link}, client)
	})
	t.Cleanup(func() {
		_ = ln.Close()
		_ = broker.Close()
		copying.Wait()
	})
	return link
}

// testCutLink cuts the link of the active consumer. A new leader or a relay must take over.
func testCutLink(t *testing.T, brokerURL string) {
	for name, takeOver := range map[string]func(*brokerFixture){
		"leader": func(f *brokerFixture) { f.consume(t, f.raftLog) },
		"relay":  func(f *brokerFixture) { startFollower(t, f.broker, f.raftLog).hasLeader.Store(true) },
	} {
		f := newBrokerFixture(t, brokerURL, "cut-"+name)
		link := newBrokerLink(t, brokerURL)
		old := *f
		old.broker.URL = link.url
		old.consume(t, f.raftLog)
		f.publish(t, 1)
		f.raftLog.mustWaitFor(t, "the first consumer is active", hasBuild(1))

		link.cut.Store(true)
		cutAt := time.Now()
		f.publish(t, 2)
		takeOver(f)
		f.raftLog.mustWaitFor(t, "the "+name+" takes over", hasBuild(2))
		t.Logf("the %s took over after %s", name, time.Since(cutAt))
	}

	// The measured delay depends on the host's load, so the limit is checked with the negotiated heartbeat.
	conn, raw, err := Broker{URL: brokerURL}.dial(t.Context(), "consume")
	if err != nil {
		t.Fatal(err)
	}
	defer closeConnection(conn, raw)

	if delay := 3*conn.Config.Heartbeat + relayInterval; delay > 5*time.Second {
		t.Errorf("a cut link can delay commits by %s", delay)
	}
}
