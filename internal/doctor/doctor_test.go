package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/runner"
)

// fakeCluster connects doctors in memory.
type fakeCluster struct {
	members []cluster.Member
	doctors map[string]*Doctor // a node without one does not respond
	state   *fsm.State

	mu        sync.Mutex
	responses []string
}

// newFakeCluster has a healthy witness for each name.
func newFakeCluster(t *testing.T, names ...string) *fakeCluster {
	apiPort := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(apiPort.Close)
	c := &fakeCluster{doctors: make(map[string]*Doctor), state: fsm.New()}
	c.apply(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for i, name := range names {
		c.members = append(c.members, cluster.Member{
			ID: name, Addr: fmt.Sprintf("10.0.0.%d:9898", i+1), State: cluster.Alive, Load: cluster.Load{Report: 1},
			Offer: cluster.NodeInfo{Name: name, APIAddr: apiPort.Listener.Addr().String()},
		})
		c.doctors[name] = New(Config{
			Host: Host{DataDir: t.TempDir()}, Transport: c, Now: time.Now,
			Members: func() []cluster.Member { return c.members },
			Self:    func() cluster.Member { return c.members[i] },
			Brokers: func() []agent.BrokerStatus { return nil },
			Census:  func(context.Context, *fsm.State) (recent, archived replication.Census) { return recent, archived },
			Ping:    func(cluster.Member) error { return nil },
			Dial: func(context.Context, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return conn, nil
			},
		})
	}
	return c
}

func (c *fakeCluster) apply(t *testing.T, command fsm.Command) {
	t.Helper()
	var results []fsm.Result
	if c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command}); results[0].Err != nil {
		t.Fatal(results[0].Err)
	}
}

func (c *fakeCluster) Node(fsm.NodeID) http.RoundTripper { return c }

func (c *fakeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	d := c.doctors[r.URL.Host]
	if d == nil {
		return nil, errors.New("no route to host")
	}
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.responses = append(c.responses, w.Body.String())
	return w.Result(), nil
}

func (c *fakeCluster) check(t *testing.T) []api.Finding {
	status := api.Status{Health: api.Health{Voters: 3, AliveVoters: 3}, Leader: &api.LeaderView{}}
	return c.doctors["a"].Check(t.Context(), c.state, status)
}

// want checks the findings of one check, each formatted as "node result: message". Each wanted text is a prefix.
func want(t *testing.T, findings []api.Finding, check string, wanted ...string) {
	t.Helper()
	var got []string
	for _, f := range findings {
		if (f.Fix == "") != (f.Result == api.CheckOK) {
			t.Errorf("%+v: a finding must have a fix exactly if it is a problem", f)
		}
		if f.Check == check {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s: %s", f.Node, f.Result, f.Message)))
		}
	}
	for i := range max(len(got), len(wanted)) {
		if len(got) != len(wanted) || !strings.HasPrefix(got[i], wanted[i]) {
			t.Fatalf("%s: got %q, want %q", check, got, wanted)
		}
	}
}

func TestFlagDifferences(t *testing.T) {
	c := newFakeCluster(t, "a", "b", "c", "old")
	c.members[3].Load.Report = 0
	flags := func(lost, secret string) []Flag {
		return []Flag{
			{Name: "lost-after", Value: lost}, {Name: "webhook-secret", Value: "set", Secret: secret},
			{Name: "amqp", Value: "mq:5672", Secret: "amqp://u:hunter0@mq"},
		}
	}
	c.doctors["a"].cfg.Flags = append(flags("15s", "hunter1"), Flag{Name: "default-image", Value: "ubuntu"})
	c.doctors["b"].cfg.Flags = flags("1m0s", "hunter2")
	c.doctors["c"].cfg.Flags = flags("15s", "hunter2")
	got := c.doctors["a"].Compare(t.Context(), c.state)
	if len(got.Flags) != 2 || got.Flags[0].Message != "--lost-after differs: 15s on a, c; 1m0s on b" ||
		got.Flags[1].Message != "--webhook-secret differs: set (secret 1) on a; set (secret 2) on b, c" {
		t.Fatalf("differences = %+v", got.Flags)
	}
	if got.Flags[0].Setting != "" || !strings.Contains(got.Flags[1].Fix, "narwhal config set webhook-secret") {
		t.Errorf("fixes = %+v", got.Flags)
	}
	if fmt.Sprint(got.Uncompared) != "[old]" || strings.Contains(fmt.Sprint(got, c.responses), "hunter") {
		t.Errorf("comparison %+v, from the responses %q", got, c.responses)
	}

	c.apply(t, fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "webhook-secret"}}}})
	if got := c.doctors["a"].Compare(t.Context(), c.state); len(got.Flags) != 1 || len(c.responses) != 3 {
		t.Errorf("with a setting: differences %+v after %d requests, want 1 after 3", got.Flags, len(c.responses))
	}
	c.doctors["b"].cfg.Flags = flags("15s", "hunter2")
	c.members[1].Incarnation++
	if got := c.doctors["a"].Compare(t.Context(), c.state); len(got.Flags) != 0 {
		t.Errorf("after a restart with the same flags: %+v", got.Flags)
	}
}

func TestBrokers(t *testing.T) {
	c := newFakeCluster(t, "a", "b")
	up, down := agent.BrokerStatus{Address: "one", Connected: true, Consumed: true}, agent.BrokerStatus{Address: "two", Error: "refused"}
	report := func(i int, brokers ...agent.BrokerStatus) {
		c.doctors[c.members[i].ID].cfg.Brokers = func() []agent.BrokerStatus { return brokers }
		c.members[i].Load.Report++
	}
	report(0, up, down)
	report(1, up, down)
	want(t, c.check(t), "broker", "ok: RabbitMQ at one", "warning: RabbitMQ at two is unreachable from a, b: refused")
	c.doctors["a"].Compare(t.Context(), c.state) // fills the cache
	report(0, agent.BrokerStatus{Address: "one", Connected: true, Alarm: "low on memory"})
	report(1, down)
	want(t, c.check(t), "broker", "failure: RabbitMQ at one has an alarm (low on memory)", "failure: RabbitMQ at two",
		"warning: the leader does not consume from RabbitMQ at one")
	if got := c.doctors["a"].Compare(t.Context(), c.state).Brokers; len(got) != 2 || got[0].State != api.BrokerAlarm {
		t.Errorf("brokers in the status = %+v", got)
	}
}

func TestClocks(t *testing.T) {
	for offset, wanted := range map[time.Duration]string{
		0:                "ok: the clocks of 3 nodes agree",
		20 * time.Second: "warning: the clock of a is 20s ahead of",
		-time.Hour:       "failure: the clock of a is 1h0m0s behind",
	} {
		c, now := newFakeCluster(t, "a", "b", "c"), time.Now()
		for _, d := range c.doctors {
			d.cfg.Now = func() time.Time { return now }
		}
		c.doctors["a"].cfg.Now = func() time.Time { return now.Add(offset) }
		var ofCluster []api.Finding
		for _, f := range c.check(t) {
			if f.Node == "" {
				ofCluster = append(ofCluster, f)
			}
		}
		want(t, ofCluster, "clock", wanted)
	}
}

func TestUnreachableNodesAndPorts(t *testing.T) {
	c := newFakeCluster(t, "a", "b", "c", "old")
	delete(c.doctors, "c")
	c.members[3].Load.Report = 0
	c.doctors["b"].cfg.Ping = func(m cluster.Member) error {
		return map[string]error{"a": os.ErrDeadlineExceeded, "c": os.ErrDeadlineExceeded}[m.ID]
	}
	dial := c.doctors["b"].cfg.Dial
	c.doctors["b"].cfg.Dial = func(ctx context.Context, id string) (net.Conn, error) {
		if id == "c" {
			return nil, os.ErrDeadlineExceeded
		}
		return dial(ctx, id)
	}
	findings := c.check(t)
	want(t, findings, "node", "c failure: the node did not respond", "old warning: not checked")
	want(t, findings, "ports", "a ok", "b warning: no UDP response from the cluster port of a",
		"b failure: cannot connect to the cluster port of c")
}

func TestQuorum(t *testing.T) {
	status := func(voters, alive int, offline ...api.Member) api.Status {
		return api.Status{Health: api.Health{Voters: voters, AliveVoters: alive}, Leader: &api.LeaderView{}, Members: offline}
	}
	want(t, checkQuorum(status(1, 1)), "redundancy", "warning")
	want(t, checkQuorum(status(3, 3)), "redundancy", "ok")
	want(t, checkQuorum(status(3, 2, api.Member{Name: "c"})), "redundancy", "warning", "failure: node c is offline")
	want(t, checkQuorum(status(3, 1)), "redundancy", "failure")
}

func TestForgeFindings(t *testing.T) {
	rejected := &fsm.DeliveryResult{Fate: fsm.Rejected, Code: http.StatusNotFound}
	for _, c := range []struct {
		probe fsm.DeliveryResult
		last  *fsm.DeliveryResult
		want  string
	}{
		{fsm.DeliveryResult{Fate: fsm.Delivered, Code: http.StatusOK}, nil, "ok"},
		{fsm.DeliveryResult{Fate: fsm.Delivered, Code: http.StatusOK}, rejected, "failure"},
		{fsm.DeliveryResult{Fate: fsm.Rejected, Code: http.StatusForbidden}, nil, "ok"},
		{fsm.DeliveryResult{Fate: fsm.Rejected, Code: http.StatusUnauthorized}, nil, "failure"},
		{*rejected, nil, "failure"},
		{fsm.DeliveryResult{Fate: fsm.DeliveryFailed}, nil, "failure"},
		{fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Code: http.StatusBadGateway}, nil, "warning"},
	} {
		want(t, []api.Finding{forgeFinding(&fsm.NotificationTarget{Last: c.last}, c.probe)}, "forge", c.want)
	}
}

func TestHost(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	host := Host{DataDir: filepath.Join(dir, "not", "yet"), Executor: "process", DiskHigh: runner.Watermark{Free: 1}}
	findings := host.Check(t.Context())
	want(t, findings, "git", "ok")
	want(t, findings, "engine", "warning")
	want(t, findings, "disk", "ok: "+dir)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the checks left %v, %v", left, err)
	}

	t.Setenv("PATH", dir)
	host.Executor, host.DockerHost, host.DiskHigh.Free = "docker", "unix://"+filepath.Join(dir, "none.sock"), 1<<60
	findings = host.Check(t.Context())
	for _, check := range []string{"git", "engine", "disk"} {
		want(t, findings, check, "failure")
	}
}

// TestEngineWarnings uses a fake engine that enforces every limit except that of memory.
func TestEngineWarnings(t *testing.T) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if strings.HasSuffix(r.URL.Path, "/containers/create") {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, `{"message": "No such image", "OSType": "linux", "ServerVersion": "20.10", "Version": "20.10",
			"CpuCfsQuota": true, "CpuCfsPeriod": true, "PidsLimit": true}`)
	}))
	defer engine.Close()
	host := Host{DataDir: t.TempDir(), Executor: "docker", DockerHost: "tcp://" + engine.Listener.Addr().String()}
	want(t, host.Check(t.Context()), "engine", "ok: engine 20.10", "warning: the engine discards memory limits")
}

func TestFreePorts(t *testing.T) {
	const free = "127.0.0.1:0"
	used := httptest.NewServer(http.NotFoundHandler())
	defer used.Close()
	want(t, CheckFreePorts(t.Context(), free, free), "ports", "ok")
	want(t, CheckFreePorts(t.Context(), used.Listener.Addr().String(), free), "ports", "failure")
}

func TestFiles(t *testing.T) {
	c := newFakeCluster(t)
	c.apply(t, fsm.Command{AddBuild: &fsm.AddBuild{Key: "1", Commit: fsm.Commit{Repo: "acme/api", SHA: "1"}}})
	check := func(census replication.Census, knowsPeers bool) []api.Finding {
		return New(Config{
			Census:     func(context.Context, *fsm.State) (recent, archived replication.Census) { return census, archived },
			KnowsPeers: func() bool { return knowsPeers },
		}).checkFiles(t.Context(), c.state)
	}
	var named replication.Census
	named.Add(fsm.BlobRef{Kind: replication.Segment}, replication.Lost)
	for _, kind := range []fsm.BlobKind{fsm.BlobLog, fsm.BlobArchive, fsm.BlobBundle, fsm.BlobLog} {
		named.Add(fsm.BlobRef{Kind: kind, Job: fsm.JobID{Build: 7, Seq: 2}}, replication.Single)
	}
	upload := fsm.BlobRef{Kind: fsm.BlobBundle, Job: fsm.JobID{Build: 10}}
	for _, tt := range []struct {
		census replication.Census
		want   []string
	}{
		{replication.Census{}, []string{"ok"}},
		{replication.Census{Single: 2, SingleRefs: []fsm.BlobRef{upload, upload}}, []string{
			"warning: files of recent builds on only one live node: 2 (upload of build 10)",
		}},
		{named, []string{
			"warning: files of recent builds on no live node: 1 (history segment)",
			"warning: files of recent builds on only one live node: 4 (log of job 7.2, artifacts of job 7.2, upload of build 7, …)",
		}},
		{replication.Census{Single: 2, Unavailable: 1}, []string{
			"warning: files of recent builds on no live node: 1", "warning: files of recent builds on only one live node: 2",
		}},
		{replication.Census{Err: context.DeadlineExceeded}, []string{"warning: cannot check all files"}},
	} {
		want(t, check(tt.census, true), "redundancy", tt.want...)
	}
	want(t, check(replication.Census{Single: 2}, false), "redundancy", "ok: files of recent builds on the cluster's only node")
	want(t, check(named, false), "redundancy", "warning: files of recent builds on no live node", "ok")
}
