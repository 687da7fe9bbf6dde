package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOpenCreatesAndReusesIdentity(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a")
	cfg := Config{DataDir: dir, Bind: "127.0.0.1:0"}
	a := open(t, cfg)
	id := a.Identity()
	if id.NodeID == "" || !strings.HasPrefix(a.Token(), "NWL1-") || id.Incarnation != 1 {
		t.Errorf("after bootstrap: token %q, incarnation %d; want a token and incarnation 1", a.Token(), id.Incarnation)
	}
	info, err := os.Stat(filepath.Join(dir, identityFile))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("identity file mode = %v, %v; want 0600", info.Mode(), err)
	}
	if _, err := Open(cfg, &journal{}, testLog(t)); !errors.Is(err, ErrLocked) {
		t.Errorf("second Open = %v, want ErrLocked", err)
	}
	a.Close()
	again := open(t, cfg)
	if got := again.Identity(); got.NodeID != id.NodeID || got.ClusterID != id.ClusterID || got.Incarnation < 2 {
		t.Errorf("restart: node %s of %s, incarnation %d", got.NodeID, got.ClusterID, got.Incarnation)
	}
	again.Close()
}

func TestOpenErrors(t *testing.T) {
	for _, tc := range []struct {
		name  string
		setup func(t *testing.T, cfg *Config)
		want  error
	}{
		{"log without identity", func(t *testing.T, cfg *Config) {
			writeTestFile(t, filepath.Join(cfg.DataDir, raftDir, storeFile), "x")
		}, ErrDamaged},
		{"truncated identity", func(t *testing.T, cfg *Config) {
			writeTestFile(t, filepath.Join(cfg.DataDir, identityFile), `{"node_id": "00`)
		}, ErrDamaged},
		{"incomplete identity", func(t *testing.T, cfg *Config) {
			writeTestFile(t, filepath.Join(cfg.DataDir, identityFile), `{"node_id": "00"}`)
		}, ErrDamaged},
		{"missing log", func(t *testing.T, cfg *Config) {
			id, err := newClusterIdentity()
			if err != nil {
				t.Fatal(err)
			}
			id.Logged, id.Founding = true, false
			if err := os.MkdirAll(cfg.DataDir, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := id.save(cfg.DataDir); err != nil {
				t.Fatal(err)
			}
		}, ErrDamaged},
		{"join without token", func(_ *testing.T, cfg *Config) { cfg.Join = []string{"127.0.0.1:1"} }, ErrToken},
		{"join with truncated token", func(_ *testing.T, cfg *Config) {
			cfg.Join, cfg.Token = []string{"127.0.0.1:1"}, "NWL1-abc"
		}, ErrToken},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := Config{DataDir: filepath.Join(t.TempDir(), "d"), Bind: "127.0.0.1:0"}
			tc.setup(t, &cfg)
			c, err := Open(cfg, &journal{}, testLog(t))
			if !errors.Is(err, tc.want) {
				t.Errorf("open: %v, want %v", err, tc.want)
			}
			if c != nil {
				c.Close()
			}
			if _, err := lockDir(cfg.DataDir); err != nil {
				t.Errorf("directory is still locked: %v", err)
			}
		})
	}
}

// TestBootstrapResumes restarts a first node that crashed before it wrote its Raft log.
func TestBootstrapResumes(t *testing.T) {
	cfg := loopbackConfig(t, "a")
	a := open(t, cfg)
	a.Close() // the identity exists, the log does not
	again := start(t, cfg)
	again.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	if id := again.Identity(); id.Founding || !id.Logged {
		t.Errorf("founding %v, logged %v", id.Founding, id.Logged)
	}
}

func TestHello(t *testing.T) {
	ours := hello{Cluster: "c", Generation: 2, Node: "a"}
	for _, tc := range []struct {
		name   string
		theirs hello
		want   error
	}{
		{"same", hello{"c", 2, "b", true}, nil},
		{"another cluster", hello{"d", 2, "b", true}, ErrWrongCluster},
		{"an older generation", hello{"c", 1, "b", true}, ErrSuperseded},
		{"a newer generation", hello{"c", 3, "b", true}, ErrSuperseded},
	} {
		if err := ours.check(tc.theirs, "b"); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", tc.name, err, tc.want)
		}
	}
	if err := ours.check(hello{"c", 2, "x", true}, "b"); err == nil {
		t.Error("accepted a hello whose node ID differs from the certificate")
	}
}

func TestDuplicateNodeIsDetected(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	b := start(t, loopbackConfig(t, "b", a))
	b.waitFor("a", waitTimeout, func(s Snapshot) bool { return len(s.Members) == 2 })
	copied := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(b.cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	cfg := b.cfg
	cfg.DataDir = copied
	start(t, cfg)
	if err := <-b.done; !errors.Is(err, ErrDuplicateNode) {
		t.Errorf("Run with a duplicate node = %v, want ErrDuplicateNode", err)
	}
	b.done <- nil
}

// With the incarnation of an earlier start, a node would get that start's deployments again. With a lower one, the other
// nodes would ignore it.
func TestOldCopyOfTheDataDirectoryGetsANewIncarnation(t *testing.T) {
	cfg := loopbackConfig(t, "a")
	open(t, cfg).Close()
	copied := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}

	var last uint64
	for i, dir := range []string{cfg.DataDir, cfg.DataDir, copied} {
		time.Sleep(2 * time.Millisecond)
		cfg.DataDir = dir
		c := open(t, cfg)
		got := c.Identity().Incarnation
		c.Close()

		if got <= last {
			t.Errorf("start %d has incarnation %d, after %d", i+2, got, last)
		}
		last = got
	}
}

func TestMetaFits(t *testing.T) {
	m := Member{Generation: 1 << 40, Role: RoleVoterOnly, Leaving: true, InLog: true, stopping: true, Started: time.Unix(1<<33, 0),
		hint: leaderHint{"0123456789abcdef", 1 << 60, 1 << 31}, Load: Load{1 << 20, 1 << 50, 1 << 60, 1 << 60, true, true,
			"0123456789ab", true, 1000, true, 1 << 7, 1 << 15},
		Offer: NodeInfo{Name: strings.Repeat("ü", 200), APIAddr: strings.Repeat("h", 200),
			Version: strings.Repeat("v", 99), Protocol: 1 << 31, Oldest: 1 << 31, State: 1 << 31,
			CPU: 1 << 60, Memory: 1 << 60, Disk: 1 << 60, OS: strings.Repeat("o", 99), Arch: strings.Repeat("a", 99),
			Zone: strings.Repeat("z", 99), TLS: true}}
	for _, labels := range []map[string]string{nil, {"gpu": "a100"}, {"much": strings.Repeat("x", 400)}} {
		m.Offer.Labels = labels
		body, err := encodeMeta("0123456789abcdef0123456789abcdef", m)
		if err != nil || len(body) > metaMax {
			t.Fatalf("labels %v: %d bytes, %v", labels, len(body), err)
		}
		got, err := decodeMeta(body)
		if err != nil {
			t.Fatal(err)
		}
		if len(labels) > 0 && len(got.Labels) == 0 && got.LabelsHash != hashLabels(labels) {
			t.Errorf("labels %v are neither included nor hashed", labels)
		}
	}
	m.Offer = NodeInfo{Name: "short", Labels: map[string]string{"gpu": "a100"}}
	body, err := encodeMeta("0123456789abcdef0123456789abcdef", m)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeMeta(body); err != nil || got.Labels["gpu"] != "a100" {
		t.Errorf("small labels were not preserved: %v, %v", got.Labels, err)
	}
}

func FuzzToken(f *testing.F) {
	f.Add(token{secret: make([]byte, secretSize)}.String())
	f.Add("NWL1-x-y")
	f.Fuzz(func(t *testing.T, text string) {
		tok, err := parseToken(text)
		if err != nil {
			return
		}
		again, err := parseToken(tok.String())
		if err != nil || again.digest != tok.digest || string(again.secret) != string(tok.secret) {
			t.Errorf("%q: %v", text, err)
		}
	})
}
