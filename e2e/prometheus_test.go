package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// prometheus is a Prometheus server, from the Debian package, that scrapes a cluster.
type prometheus struct{ url string }

// sample is one series in the result of an instant query.
type sample struct {
	Metric map[string]string `json:"metric"`
	Value  [2]any            `json:"value"`
}

// startPrometheus starts a Prometheus that scrapes every node once a second and evaluates the given rules file.
func startPrometheus(t *testing.T, tc *testcluster.Cluster, rules string) prometheus {
	t.Helper()
	needs.Packages(t, "prometheus")
	dir := t.TempDir()
	var targets []string
	for _, n := range tc.Nodes {
		targets = append(targets, strings.TrimPrefix(n.API, "http://"))
	}
	token := filepath.Join(dir, "token")
	must(t, os.WriteFile(token, []byte(tc.Nodes[0].Token), 0o600))
	config, err := yaml.Marshal(map[string]any{
		"global":     map[string]any{"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"},
		"rule_files": []string{rules},
		"scrape_configs": []any{map[string]any{
			"job_name": "narwhal", "authorization": map[string]any{"credentials_file": token},
			"static_configs": []any{map[string]any{"targets": targets}},
		}},
	})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), config, 0o600))
	addr := testcluster.Loopback() + ":9090"
	cmd := exec.Command("prometheus", "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path",
		filepath.Join(dir, "data"),
		"--web.listen-address", addr, "--log.level", "warn")
	log := &strings.Builder{}
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, cmd.Process.Signal(syscall.SIGTERM))
		err := cmd.Wait()
		if t.Failed() || err != nil {
			t.Logf("prometheus: %v\n%s", err, log)
		}
	})
	p := prometheus{"http://" + addr}
	await(t, "Prometheus to scrape every node", func(ctx context.Context) (bool, error) {
		got, err := p.query(ctx, "up == 1")
		return len(got) == len(tc.Nodes), err
	})
	return p
}

// query runs an instant query.
func (p prometheus) query(ctx context.Context, expr string) ([]sample, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/api/v1/query?query="+url.QueryEscape(expr), nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	var result struct {
		Error string
		Data  struct{ Result []sample }
	}
	if err := json.NewDecoder(resp.Body).Decode(&result); err != nil {
		return nil, err
	}
	if result.Error != "" {
		return nil, errors.New(result.Error)
	}
	return result.Data.Result, nil
}

// awaitAlert waits until an alert is firing. If a node is given, the alert must be for that node.
func (p prometheus) awaitAlert(t *testing.T, alert string, nodes ...*testcluster.Node) {
	t.Helper()
	expr := fmt.Sprintf("ALERTS{alertname=%q,alertstate=%q", alert, "firing")
	for _, n := range nodes {
		expr += fmt.Sprintf(",instance=%q", strings.TrimPrefix(n.API, "http://"))
	}
	await(t, alert+" to fire", func(ctx context.Context) (bool, error) {
		got, err := p.query(ctx, expr+"}")
		return len(got) > 0, errors.Join(fmt.Errorf("%s} returned no data", expr), err)
	})
}
