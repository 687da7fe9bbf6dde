// Package rabbittest runs real RabbitMQ brokers for tests, using scripts/rabbitmq.sh. Each broker listens on
// loopback and has its own data directory. The package manages only the broker's process, not its queues.
//
// Start reading at Start.
package rabbittest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// Broker is a RabbitMQ server that a test can kill and restart. Its queues survive a restart.
type Broker struct {
	script string
	dir    string
	port   int
}

// New returns a broker that keeps its files in dir. It does not start it.
func New(dir string) (*Broker, error) {
	script, err := findScript()
	if err != nil {
		return nil, err
	}
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	return &Broker{script: script, dir: dir, port: port}, os.MkdirAll(dir, 0o700)
}

// Start starts a broker that runs until the test ends, and returns its URL. It fails the test if RabbitMQ is not
// installed. Starting takes about eight seconds, so subtests should share a broker.
func Start(tb testing.TB) (url string, b *Broker) {
	tb.Helper()
	needs.Packages(tb, "rabbitmq")
	b, err := New(tb.TempDir())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if _, err := b.Run("kill"); err != nil {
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
	if _, err := b.Run("ctl", args...); err != nil {
		tb.Fatal(err)
	}
}

func (b *Broker) must(tb testing.TB, action string) string {
	tb.Helper()
	out, err := b.Run(action)
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

// Run runs an action of scripts/rabbitmq.sh, such as "start" or "kill", and returns its output.
func (b *Broker) Run(action string, args ...string) (string, error) {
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
func freePort() (int, error) {
	for range 50 {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 11000+rand.IntN(20000))) //nolint:gosec // need not be unpredictable
		if err == nil {
			defer func() { _ = l.Close() }()
			return l.Addr().(*net.TCPAddr).Port, nil
		}
	}
	return 0, errors.New("found no free port in 50 tries")
}
