package autoscale

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

const validFile = `pools:
  ci: &ci
    trust: [repository, fork]
    size: {cpu: 2, memory: 4Gi}
    max: 10
    create: one
    list: two
    destroy: three
`

func readText(t *testing.T, text string) ([]Pool, error) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("pools.yml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadFile("pools.yml")
}

func TestReadFile(t *testing.T) {
	pools, err := readText(t, "\ufeff"+strings.ReplaceAll(validFile+`  arm:
    trust: protected
    <<: *ci
    labels: {arch: arm64, gpu: true}
    allow: [privileged, docker]
    ephemeral: yes
    idle: 90s
  keda: {size: {cpu: 500m, memory: 1Gi, disk: 10G}, min: 1, max: 3}
`, "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	ci := testPool("ci", func(p *Pool) {
		p.Idle, p.JoinTimeout, p.CommandTimeout, p.Parallel = 10*time.Minute, 10*time.Minute, 2*time.Minute, 8
		p.Create, p.List, p.Destroy = "one", "two", "three"
	})
	arm := ci
	arm.Name, arm.Trust, arm.Ephemeral, arm.Idle = "arm", []fsm.TrustLevel{fsm.TrustProtected}, true, 90*time.Second
	arm.Labels, arm.Allow = map[string]string{"arch": "arm64", "gpu": "true"}, []string{"docker", "privileged"}
	keda := fsm.PoolSpec{
		Name: "keda", Executor: "docker", Size: pipeline.Resources{CPU: 500, Memory: 1 << 30, Disk: 10e9},
		Min: 1, Max: 3, External: true,
	}
	if !reflect.DeepEqual(pools[:2], []Pool{ci, arm}) || !pools[2].Equal(&keda) {
		t.Errorf("got %+v", pools)
	}
}

func TestErrorsInTheFile(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{"pools:", "pool:", ":1: pool: unknown key; did you mean pools?"},
		{"max: 10", "max: ten", ":5: pools: ci: max: want a whole number"},
		{"max: 10", "max:", ":5: pools: ci: max: the value is missing"},
		{"max: 10", "min: 1", ":2: pools: ci: add the key max"},
		{"max: 10", "max: 1\n    min: 2", ":2: pools: ci: min is 2"},
		{"max: 10", "max: 1\n    max: 2", ":6: pools: ci: max: this key occurs twice"},
		{"max: 10", "max: 1\n    idle: 10", ":6: pools: ci: idle: want a duration"},
		{"max: 10", "max: 1\n    billing_period: 1s", ":6: pools: ci: billing_period: want a duration from 1m"},
		{"max: 10", "max: 1\n    url: ci.example.com", ":6: pools: ci: url: want a URL"},
		{"max: 10", "max: 1\n    labels: [gpu]", `:6: pools: ci: labels: want entries of the form "key: value"`},
		{"max: 10", "max: 1\n    allow: [root]", ":6: pools: ci: allow: "},
		{"max: 10", "max: 1\n    allow: docker\n    executor: process", ":2: pools: ci: the executor process has no"},
		{"max: 10", "max: 1\n\tmin: 1", ":5: invalid YAML"},
		{"max: 10", "max: 1\n    repos: []", ":6: pools: ci: repos: the list is empty"},
		{"4Gi", "4GB", ":4: pools: ci: size: memory: expected a size"},
		{"cpu: 2, ", "", ":2: pools: ci: a pool requires a size"},
		{"fork]", "forks]", `:2: pools: ci: unknown trust level "forks"`},
		{"ci: &ci", "CI:", ":2: pools: CI: a pool's name"},
		{"create: one", "create: [a, b]", ":6: pools: ci: create: want a single value"},
		{"    list: two\n", "", ":2: pools: ci: a pool requires all of the commands"},
		{"    create: one\n    list: two\n    destroy: three\n", "", ":3: pools: ci: trust: this key requires the commands"},
	} {
		_, err := readText(t, strings.Replace(validFile, c.old, c.new, 1))
		if err == nil || !strings.HasPrefix(err.Error(), "pools.yml"+c.want) {
			t.Errorf("%q: got %v, want pools.yml%s", c.new, err, c.want)
		}
	}
}

func TestShippedExamples(t *testing.T) {
	files, _ := filepath.Glob("../../../docs/pools/*.yml")
	if len(files) < 3 {
		t.Fatalf("found only %v", files)
	}
	for _, file := range files {
		pools, err := ReadFile(file)
		if err != nil || len(pools) == 0 {
			t.Fatalf("%s: %d pools: %v", file, len(pools), err)
		}
		for _, script := range []string{pools[0].Create, pools[0].List, pools[0].Destroy, pools[0].Setup} {
			if out, err := exec.CommandContext(t.Context(), "sh", "-nc", script).CombinedOutput(); err != nil {
				t.Errorf("%s: %s", file, out)
			}
		}
	}
}
