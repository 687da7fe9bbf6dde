// Package rabbittest runs real RabbitMQ brokers for tests, using scripts/rabbitmq.sh. Each broker listens on
// loopback and has its own data directory. The package manages only the broker's process, not its queues.
//
// Start reading at Start.
package rabbittest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// Broker is a RabbitMQ server that a test can kill and restart. Its queues survive a restart.
type Broker struct {
	script string
	dir    string
	port   int
}

// Start starts a broker that runs until the test ends, and returns its URL. It fails the test if RabbitMQ is not
// installed. Starting takes about eight seconds, so subtests should share a broker.
func Start(tb testing.TB) (url string, b *Broker) {
	tb.Helper()
	_, file, _, _ := runtime.Caller(0)
	b = &Broker{
		script: filepath.Join(filepath.Dir(file), "..", "..", "..", "scripts", "rabbitmq.sh"),
		dir:    tb.TempDir(),
		port:   freePort(tb),
	}
	tb.Cleanup(func() {
		if _, err := b.run("kill"); err != nil {
			tb.Error(err)
		}
		if tb.Failed() {
			tb.Logf("end of the broker's log:\n%s", b.logTail())
		}
	})
	return b.Restart(tb), b
}

// Kill kills the broker with SIGKILL.
func (b *Broker) Kill(tb testing.TB) { b.must(tb, "kill") }

// Stop stops the broker gracefully.
func (b *Broker) Stop(tb testing.TB) { b.must(tb, "stop") }

// Restart starts the broker again with the same port and queues. It returns the URL when the broker accepts
// connections.
func (b *Broker) Restart(tb testing.TB) string {
	tb.Helper()
	return b.must(tb, "start")
}

// Control runs a rabbitmqctl command on the broker.
func (b *Broker) Control(tb testing.TB, args ...string) {
	tb.Helper()
	if _, err := b.run("ctl", args...); err != nil {
		tb.Fatal(err)
	}
}

func (b *Broker) must(tb testing.TB, action string) string {
	tb.Helper()
	out, err := b.run(action)
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

func (b *Broker) run(action string, args ...string) (string, error) {
	cmd := exec.Command(b.script, append([]string{action, b.dir, strconv.Itoa(b.port)}, args...)...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s RabbitMQ: %w: %s", action, err, stderr.String())
	}
	return strings.TrimSpace(stdout.String()), nil
}

func (b *Broker) logTail() string {
	data, err := os.ReadFile(filepath.Join(b.dir, "rabbit.log"))
	if err != nil {
		return err.Error()
	}
	return string(data[max(0, len(data)-400000):])
}

// freePort returns a free port below the kernel's ephemeral range. While the broker is down, a client that dials an
// ephemeral port could be assigned that same port and connect to itself (simultaneous open, RFC 9293, section 3.5).
// The broker could then not restart.
func freePort(tb testing.TB) int {
	tb.Helper()
	for range 50 {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 11000+rand.IntN(20000))) //nolint:gosec // need not be unpredictable
		if err == nil {
			defer func() { _ = l.Close() }()
			return l.Addr().(*net.TCPAddr).Port
		}
	}
	tb.Fatal("found no free port in 50 tries")
	return 0
}
