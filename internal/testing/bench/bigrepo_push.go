package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const pushedRepo = "bench/push"

// comparePushes measures "narwhal push" of one changed line, and compares the pushes after the first to a webhook build
// of a one-line commit. All jobs run on the first node.
func (r *largeRepo) comparePushes(ctx context.Context) error {
	node := r.bench.cluster.Nodes[0]
	proxy, err := startCountingProxy(strings.TrimPrefix(node.API, "http://"))
	if err != nil {
		return err
	}
	defer proxy.stop()
	if err := r.addAs(ctx, pushedRepo); err != nil {
		return err
	}
	p, err := r.commitPipeline(pushedRepo, "labels: {node: "+node.Name+"}\n")
	if err != nil {
		return err
	}
	var pushed, sent, built []float64
	for round := range envInt("ROUNDS", 3) + 1 { // round 0 fills the mirrors
		logf("push, round %d", round)
		build, err := r.forge.build(ctx, p)
		if err != nil {
			return err
		}
		before := proxy.sent.Load()
		took, err := r.pushOneLine(ctx, proxy, round)
		if err != nil {
			return err
		}
		built, pushed = append(built, build.Seconds()), append(pushed, took.Seconds())
		sent = append(sent, float64(proxy.sent.Load()-before)/1024)
		p.before = p.after
		if p.after, err = r.commitLine(fmt.Sprintf("webhook %d", round)); err != nil {
			return err
		}
	}
	printMetric("first_push_kib", sent[0])
	printMetric("first_push_s", pushed[0])
	printMetric("push_kib", slices.Max(sent[1:]))
	printMetric("push_s", percentile(pushed[1:], 50))
	printMetric("push_webhook_s", percentile(built[1:], 50))
	printMetric("push_ratio", percentile(pushed[1:], 50)/percentile(built[1:], 50))
	return nil
}

// pushOneLine changes a line, commits it if round is odd, and times "narwhal push" until the build has passed. The forge
// serves the same repository, so only an uncommitted line is certain to be uploaded in the first round.
func (r *largeRepo) pushOneLine(ctx context.Context, proxy *countingProxy, round int) (time.Duration, error) {
	var err error
	if line := fmt.Sprintf("push %d", round); round%2 == 1 {
		_, err = r.commitLine(line)
	} else {
		err = r.appendLine(line)
	}
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, r.bench.binary(), "push", "-C", r.Dir, "--repo", pushedRepo)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1",
		"NARWHAL_ADDR=http://"+proxy.Addr().String(), "NARWHAL_TOKEN="+r.bench.cluster.Nodes[0].Token)
	start := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("narwhal push: %w: %s", err, out)
	}
	return time.Since(start), nil
}

// appendLine adds a line to the first generated file.
func (r *largeRepo) appendLine(line string) error {
	file, err := os.OpenFile(filepath.Join(r.Dir, "d0/e0/f0.c"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, line)
	return errors.Join(err, file.Close())
}

func (r *largeRepo) commitLine(line string) (sha string, err error) {
	if err := r.appendLine(line); err != nil {
		return "", err
	}
	return r.Commit(line, nil)
}

// countingProxy forwards TCP connections and counts the bytes that its clients send.
type countingProxy struct {
	net.Listener
	sent    atomic.Int64
	running sync.WaitGroup
}

func startCountingProxy(target string) (*countingProxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &countingProxy{Listener: listener}
	p.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { p.forward(client, target) })
		}
	})
	return p, nil
}

// stop closes the listener, and waits until the clients have disconnected.
func (p *countingProxy) stop() {
	_ = p.Close()
	p.running.Wait()
}

func (p *countingProxy) forward(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return // the client reports the closed connection
	}
	p.running.Go(func() {
		defer server.Close()
		_, _ = io.Copy(server, io.TeeReader(client, p))
	})
	_, _ = io.Copy(client, server)
}

// Write counts data from a client.
func (p *countingProxy) Write(data []byte) (int, error) {
	p.sent.Add(int64(len(data)))
	return len(data), nil
}
