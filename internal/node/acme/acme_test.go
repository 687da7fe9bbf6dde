package acme

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/acmetest"
	"github.com/codepr/narwhal/internal/testing/peertest"
	"github.com/codepr/narwhal/secret"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// memoryLeader serves the storage from a state in memory.
type memoryLeader struct {
	mu    sync.Mutex
	state *fsm.State
}

func newMemoryLeader(version uint) *memoryLeader {
	state, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: version}}})
	return &memoryLeader{state: state}
}

func (l *memoryLeader) current(context.Context) (*fsm.State, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state, nil
}

func (l *memoryLeader) propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var results []fsm.Result
	c.At = time.Now()
	l.state, results = fsm.Apply(l.state, l.state.Index()+1, 1, []fsm.Command{c})
	return results[0], results[0].Err
}

func (l *memoryLeader) deps(t *testing.T) Deps {
	box, err := secret.New(make([]byte, 32))
	must(t, err)
	mux := http.NewServeMux()
	Leader{State: l.current, Propose: l.propose}.Register(mux)
	return Deps{Sealer: box, Log: slog.New(slog.DiscardHandler), Peers: peertest.Leader(t, mux)}
}

func TestStorage(t *testing.T) {
	ctx, leader := t.Context(), newMemoryLeader(fsm.StateVersion)
	a, b := newStorage(ctx, leader.deps(t)), newStorage(ctx, leader.deps(t))
	for _, key := range []string{"certs/a/a.key", "certs/a/a.crt", "certs/b", "certsx"} {
		must(t, a.Store(ctx, key, []byte("value of "+key)))
	}
	if value, err := b.Load(ctx, "certs/b"); err != nil || string(value) != "value of certs/b" {
		t.Errorf("loaded %q, %v", value, err)
	}
	if sealed := leader.state.ACMEFiles("certs/b")[0].Sealed; bytes.Contains(sealed, []byte("value")) {
		t.Errorf("the state has the plain value: %q", sealed)
	}
	for recursive, want := range map[bool]string{false: "certs/a certs/b", true: "certs/a certs/a/a.crt certs/a/a.key certs/b"} {
		if keys, err := b.List(ctx, "certs", recursive); err != nil || strings.Join(keys, " ") != want {
			t.Errorf("recursive %t: listed %q, %v; want %s", recursive, keys, err, want)
		}
	}
	if info, err := b.Stat(ctx, "certs/a"); err != nil || info.IsTerminal || !b.Exists(ctx, "certs/a") {
		t.Errorf("directory: %+v, %v", info, err)
	}
	must(t, b.Delete(ctx, "certs/a"))
	must(t, b.Delete(ctx, "certs/a"))
	if _, err := a.Load(ctx, "certs/a/a.key"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("loading a deleted file: %v", err)
	}

	old := newStorage(ctx, newMemoryLeader(7).deps(t))
	if err := old.Lock(ctx, "issue"); err == nil || !strings.Contains(err.Error(), "upgraded") {
		t.Errorf("locking during an upgrade: %v", err)
	}
}

func TestLockLastsUntilUnlockOrFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newMemoryLeader(fsm.StateVersion)
		running, fail := context.WithCancel(t.Context())
		a, b := newStorage(t.Context(), leader.deps(t)), newStorage(running, leader.deps(t))
		lockWithin := func(s *storage, limit time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			return s.Lock(ctx, "issue")
		}
		must(t, lockWithin(a, time.Second))
		if lockWithin(b, 5*fsm.ACMELockTTL) == nil {
			t.Fatal("two nodes hold the lock")
		}
		must(t, a.Unlock(t.Context(), "issue"))
		must(t, lockWithin(b, time.Second))
		fail()
		b.close()
		must(t, lockWithin(a, 2*fsm.ACMELockTTL))
		must(t, a.Unlock(t.Context(), "issue"))
	})
}

// A renewal that reached the leader after the release would acquire the lock again.
func TestUnlockWaitsForARenewalInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 100 * time.Millisecond
		leader := newMemoryLeader(fsm.StateVersion)
		deps := leader.deps(t)
		a, b := newStorage(t.Context(), deps), newStorage(t.Context(), deps)
		a.callLeader = func(ctx context.Context, in request) (response, error) {
			if !in.Lock.Release {
				time.Sleep(latency)
			}
			return b.callLeader(ctx, in)
		}
		must(t, a.Lock(t.Context(), "issue"))
		time.Sleep(lockRenewInterval + latency/2)
		must(t, a.Unlock(t.Context(), "issue"))
		time.Sleep(latency)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		must(t, b.Lock(ctx, "issue"))
		must(t, b.Unlock(ctx, "issue"))
	})
}

// Two nodes must both move to a renewed certificate while they run.
func TestRenewal(t *testing.T) {
	const name = "ci.narwhal.test"
	pebble, leader := acmetest.Start(t, acmetest.Options{Lifetime: 20 * time.Second}), newMemoryLeader(fsm.StateVersion)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer port.Close()
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var managers []*Manager
	for range 2 {
		deps := leader.deps(t)
		deps.CacheDir, deps.Addr = t.TempDir(), port.Addr().(*net.TCPAddr)
		m, err := New(Config{
			Names: []string{name}, Directory: pebble.Directory, Roots: pebble.ServerRoots,
			RenewCheckInterval: 200 * time.Millisecond,
		}, deps)
		must(t, err)
		running.Go(func() { _ = m.Run(ctx) })
		managers = append(managers, m)
	}
	var serials []string // those that both nodes have presented at the same time
	err = localcluster.Await(ctx, "two shared certificates", func(context.Context) (bool, error) {
		if serial := servedSerial(managers[0], name); serial != "" && serial == servedSerial(managers[1], name) {
			serials = slices.Compact(append(serials, serial))
		}
		return len(serials) == 2, nil
	})
	if err != nil {
		t.Fatalf("%v; the nodes shared %d; status: %+v", err, len(serials), managers[0].Status())
	}
}

// After a restore from an older backup, only the node's disk has the certificate. certmagic cannot renew that copy.
func TestCertificateMissingFromTheStateIsOrderedAgain(t *testing.T) {
	const name = "ci.narwhal.test"
	pebble, cacheDir := acmetest.Start(t, acmetest.Options{}), t.TempDir()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer port.Close()
	for _, when := range []string{"first start", "start with an empty state"} {
		leader := newMemoryLeader(fsm.StateVersion)
		deps := leader.deps(t)
		deps.CacheDir, deps.Addr = cacheDir, port.Addr().(*net.TCPAddr)
		m, err := New(Config{Names: []string{name}, Directory: pebble.Directory, Roots: pebble.ServerRoots}, deps)
		must(t, err)
		s := m.newSession(newStorage(t.Context(), deps))
		t.Cleanup(s.cache.Stop)
		must(t, s.load(t.Context(), name))
		if state, _ := leader.current(t.Context()); len(state.ACMEFiles("certificates")) == 0 {
			t.Errorf("%s: the state has no certificate", when)
		}
	}
}

// servedSerial returns the serial number of the certificate that m presents in a handshake, or "" if it has none.
func servedSerial(m *Manager, name string) string {
	near, far := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	defer near.Close()
	serving.Go(func() {
		defer far.Close()
		_ = tls.Server(far, &tls.Config{GetCertificate: m.Certificate, SessionTicketsDisabled: true}).Handshake()
	})
	client := tls.Client(near, &tls.Config{ServerName: name, InsecureSkipVerify: true})
	if client.Handshake() != nil {
		return ""
	}
	return client.ConnectionState().PeerCertificates[0].SerialNumber.String()
}
