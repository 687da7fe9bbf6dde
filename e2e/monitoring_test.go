package e2e

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// monitoringDir holds the published alert rules and dashboard.
const monitoringDir = "../docs/monitoring"

// loweredThresholds replaces the thresholds that a test cannot reach in its running time.
var loweredThresholds = map[string][2]string{
	"NarwhalElections":          {"> 4", "> 0"},
	"NarwhalQueueStuck":         {"> 900", "> 3"},
	"NarwhalJobsLostTheirNodes": {"> 5", "> 0"},
	"NarwhalEventsWait":         {"> 1000", "> 0"},
}

// TestAlertRules checks the unmodified rules against synthetic series, because no test can wait for their real
// durations.
func TestAlertRules(t *testing.T) {
	needs.Packages(t, "prometheus")
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules",
		"testdata/alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestMonitoring runs a real Prometheus against a cluster, with the published alert rules and dashboard, and makes
// every alert fire.
func TestMonitoring(t *testing.T) {
	t.Parallel()
	alerts, rules := fastRules(t)
	deadBroker := testcluster.Loopback() + ":5672" // nothing listens there
	spans := newSpanCollector(t)
	git, err := testcluster.NewBreakableGit(filepath.Join(t.TempDir(), "git"))
	must(t, err)

	tc := cluster(t, testcluster.Options{Env: []string{git.Env()}, Args: []string{
		"--suspect-after", "2s", "--lost-after", "8s", "--amqp", "amqp://u:p@" + deadBroker + "/", "--otlp", spans.url,
	}})
	full, err := tc.Add(deadline(t, waitTimeout), "--disk-high", "900Ti", "--disk-low", "1000Ti", "--no-voter")
	must(t, err)
	settle(t, tc)
	p := startPrometheus(t, tc, rules)
	var fired []string
	wantAlert := func(alert string, nodes ...*testcluster.Node) {
		t.Helper()
		fired = append(fired, alert)
		p.awaitAlert(t, alert, nodes...)
	}

	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, "steps: [{command: 'echo parent=$TRACEPARENT'}]\n")).ID)
	t.Run("trace", func(t *testing.T) {
		_, parent, _ := strings.Cut(logText(t, c, fsm.JobID{Build: b.ID, Seq: 1}), "parent=")
		parent, _, _ = strings.Cut(parent, "\n")
		spans.await(t, parent)
	})
	t.Run("loops", func(t *testing.T) { checkLoops(t, leader(t, tc)) })

	trigger(t, c, r, commit(t, r, "labels: {zone: nowhere}\nsteps: [{command: 'true'}]\n"))
	wantAlert("NarwhalQueueStuck")
	wantAlert("NarwhalEventsWait")
	wantAlert("NarwhalDiskFull", full)
	must(t, c.ChangeSettings(deadline(t, waitTimeout), "", api.SettingChanges{ // no node has a place for backups
		Set: map[string]string{"backup-passphrase": "correct horse battery", "backup-every": "1h"},
	}))
	wantAlert("NarwhalBackupFailed")
	wantAlert("NarwhalBackupOverdue")
	t.Run("dashboard", func(t *testing.T) { checkDashboard(t, p) })

	_, err = git.Break(full.PID(), testcluster.GitCrashes)
	must(t, err)
	wantAlert("NarwhalHostPaused")

	long := trigger(t, c, r, commit(t, r, "steps: [{command: sleep 600}]\n"))
	victim := nodeByID(t, tc, awaitRunning(t, c, long.ID, "build").Node)
	must(t, victim.Crash())
	wantAlert("NarwhalNodeDown", victim)
	wantAlert("NarwhalVoterMissing")
	wantAlert("NarwhalJobsLostTheirNodes")
	if victim == leader(t, tc) {
		t.Fatal("the crashed node is the leader")
	}
	must(t, leader(t, tc).Crash()) // one voter of three is left
	wantAlert("NarwhalNoLeader")
	for _, n := range tc.Nodes {
		if !n.Running() && n != victim {
			must(t, n.Start(deadline(t, waitTimeout)))
		}
	}
	wantAlert("NarwhalElections")
	slices.Sort(fired)
	if slices.Sort(alerts); !slices.Equal(fired, alerts) {
		t.Errorf("fired alerts:\n%v, want:\n%v", fired, alerts)
	}
}

// fastRules writes a copy of the alert rules for use in a test: alerts fire without delay, and every range is one
// minute. It returns the alert names and the file's path.
func fastRules(t *testing.T) (alerts []string, path string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(monitoringDir, "alerts.yml"))
	must(t, err)
	type rule struct {
		Alert string `yaml:"alert"`
		Expr  string `yaml:"expr"`
	}
	var rules struct {
		Groups []struct {
			Name  string `yaml:"name"`
			Rules []rule `yaml:"rules"`
		} `yaml:"groups"`
	}
	must(t, yaml.Unmarshal(text, &rules))
	span := regexp.MustCompile(`\[\d+m\]`)
	for _, g := range rules.Groups {
		for i := range g.Rules {
			r := &g.Rules[i]
			alerts = append(alerts, r.Alert)
			r.Expr = span.ReplaceAllString(r.Expr, "[1m]")
			if lower, ok := loweredThresholds[r.Alert]; ok {
				if !strings.Contains(r.Expr, lower[0]) {
					t.Errorf("%s has no threshold %q to lower: %s", r.Alert, lower[0], r.Expr)
				}
				r.Expr = strings.Replace(r.Expr, lower[0], lower[1], 1)
			}
		}
	}
	out, err := yaml.Marshal(rules)
	must(t, err)
	path = filepath.Join(t.TempDir(), "rules.yml")
	must(t, os.WriteFile(path, out, 0o600))
	return alerts, path
}

// checkDashboard checks that every query in the dashboard returns data.
func checkDashboard(t *testing.T, p prometheus) {
	text, err := os.ReadFile(filepath.Join(monitoringDir, "grafana.json"))
	must(t, err)
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	must(t, json.Unmarshal(text, &d))
	if len(d.Panels) == 0 {
		t.Fatal("the dashboard has no panels")
	}
	filled := strings.NewReplacer("$job", "narwhal", "$__rate_interval", "1m")
	for _, panel := range d.Panels {
		for _, target := range panel.Targets {
			if strings.Contains(target.Expr, "docker") { // this cluster runs jobs as plain processes
				continue
			}
			await(t, "data for "+panel.Title, func(ctx context.Context) (bool, error) {
				got, err := p.query(ctx, filled.Replace(target.Expr))
				return len(got) > 0, errors.Join(fmt.Errorf("%s returned no data", target.Expr), err)
			})
		}
	}
}

// checkLoops polls the leader's /debug/status until the dispatcher loop is shown in package sched. One sample may
// catch it in a function of another package.
func checkLoops(t *testing.T, n *testcluster.Node) {
	await(t, "the dispatcher to appear among the leader's loops", func(context.Context) (bool, error) {
		var status struct {
			Loops []struct {
				Stage, Loop string
				At          []struct{ In string }
			}
		}
		must(t, json.Unmarshal([]byte(httpGet(t, n.API+"/debug/status", n.Token)), &status))
		for _, loop := range status.Loops {
			if loop.Stage == "leader" && loop.Loop == "dispatcher" && len(loop.At) > 0 && strings.HasPrefix(loop.At[0].In, "sched.") {
				return true, nil
			}
		}
		return false, fmt.Errorf("loops = %+v", status.Loops)
	})
}

// spanCollector is an OTLP collector. It records each span's name, and its ID in the format of $TRACEPARENT.
type spanCollector struct {
	url  string
	seen chan string
}

func newSpanCollector(t *testing.T) spanCollector {
	s := spanCollector{seen: make(chan string, 10_000)}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body := io.Reader(r.Body)
		var err error
		if r.Header.Get("Content-Encoding") == "gzip" {
			if body, err = gzip.NewReader(r.Body); err != nil {
				t.Error(err)
				return
			}
		}
		data, err := io.ReadAll(body)
		var export collector.ExportTraceServiceRequest
		if err == nil {
			err = proto.Unmarshal(data, &export)
		}
		if err != nil {
			t.Error(err)
		}
		for _, resource := range export.ResourceSpans {
			for _, scope := range resource.ScopeSpans {
				for _, span := range scope.Spans {
					s.seen <- span.Name
					s.seen <- fmt.Sprintf("00-%x-%x-01", span.TraceId, span.SpanId)
				}
			}
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// await waits until spans with the given names or IDs have arrived.
func (s spanCollector) await(t *testing.T, wanted ...string) {
	ctx := deadline(t, waitTimeout)
	for len(wanted) > 0 {
		select {
		case seen := <-s.seen:
			wanted = slices.DeleteFunc(wanted, func(name string) bool { return name == seen })
		case <-ctx.Done():
			t.Fatalf("the spans %q were not sent", wanted)
		}
	}
}
