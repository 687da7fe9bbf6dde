package runner

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// withFakeUnseal installs a fake decryption that accepts "scope|name|value".
func withFakeUnseal(c *Config) {
	c.Unseal = func(repo, name string, sealed []byte) (string, error) {
		value, ok := strings.CutPrefix(string(sealed), repo+"|"+name+"|")
		if !ok {
			return "", errors.New("decryption failed")
		}
		return value, nil
	}
}

func withSecrets(j *pipeline.Job) {
	j.Secrets = []string{"ALL", "OWN"}
	j.Steps[0].Secrets = []string{"STEP", "OWN"}
}

func TestSecrets(t *testing.T) {
	sealed := map[string][]byte{
		"ALL": []byte("|ALL|for everybody"), "OWN": []byte("acme/api|OWN|for one"), "STEP": []byte("acme/**|STEP|for a step"),
		"OTHER": []byte("acme/api|OTHER|that nobody names"),
	}
	registries := map[string][]byte{"r.example.org": []byte(`acme/api|registry/r.example.org|{"username":"ci","password":"pass"}`)}
	without := func(name string) map[string][]byte {
		rest := maps.Clone(sealed)
		delete(rest, name)
		return rest
	}
	for name, c := range map[string]struct {
		sealed  map[string][]byte
		fork    bool
		want    map[string]string
		wantErr string // if set, the job must fail with this message
	}{
		"all present": {sealed: sealed,
			want: map[string]string{"ALL": "for everybody", "OWN": "for one", "STEP": "for a step"}},
		"one is missing": {sealed: without("STEP"),
			wantErr: "secret STEP not found; set it with `narwhal secret set STEP --repo acme/api`"},
		"fork": {sealed: sealed, fork: true, want: nil},
		"sealed for another repository": {sealed: map[string][]byte{"ALL": []byte("other/api|ALL|x"),
			"OWN": sealed["OWN"], "STEP": sealed["STEP"]}, wantErr: "secret ALL: decryption failed"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.adjust = withFakeUnseal
			n.start()
			a := ref(1, 1, 7)
			wanted := job(a, withSecrets)
			wanted.Work.Secrets, wanted.Work.Registries, wanted.Work.Commit.Fork = c.sealed, registries, c.fork
			n.leader.assign(wanted)
			if c.wantErr != "" {
				if o := n.leader.awaitOutcome(t, a); o.Status != fsm.Errored || o.Cause != fsm.CauseConfig ||
					!strings.Contains(o.Message, c.wantErr) {
					t.Errorf("outcome is %+v", o)
				}
			} else {
				run := n.exec.awaitRun(t, a)
				if !maps.Equal(run.task.Secrets, c.want) {
					t.Errorf("secrets = %v", run.task.Secrets)
				}
				credentials := map[string]executor.Credentials{"r.example.org": {Username: "ci", Password: "pass"}}
				if c.fork {
					credentials = nil
				}
				if !maps.Equal(run.task.Registries, credentials) {
					t.Errorf("unexpected registry credentials")
				}
				n.exec.exit(a, passed())
			}
			n.awaitAllClosed()
			n.shutdown()
		})
	}
}

// Secrets are masked in test reports, also if the node restarts before it collects them. If the secrets cannot be
// decrypted, the test details are omitted.
func TestSecretsInReports(t *testing.T) {
	for name, c := range map[string]struct {
		restart bool
		unseal  bool // decryption works after the restart
		fork    bool
		text    string
	}{
		"without a restart": {unseal: true, text: "*** is wrong"},
		"after a restart":   {restart: true, unseal: true, text: "*** is wrong"},
		"with another key":  {restart: true},
		"fork":              {restart: true, fork: true, text: "hunter22 is wrong"}, // a fork gets no secrets, so none are masked
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.adjust = func(c *Config) { withFakeUnseal(c); c.LeaveRunning = true }
			n.start()
			a := ref(1, 1, 7)
			wanted := job(a, func(j *pipeline.Job) {
				j.Secrets, j.Artifacts = []string{"TOKEN"}, &pipeline.Artifacts{JUnit: []string{"*.xml"}}
			})
			wanted.Work.Secrets = map[string][]byte{"TOKEN": []byte("acme/api|TOKEN|hunter22")}
			wanted.Work.Commit.Fork = c.fork
			n.leader.assign(wanted)
			run := n.exec.awaitRun(t, a)
			fx := newArchiveFixture(t)
			fx.writeOutput(run.task, executor.JUnitFile, map[string]string{
				"r.xml":        `<testsuite name="of hunter22"><testcase name="a hunter22"><failure>hunter22 is wrong</failure></testcase></testsuite>`,
				"hunter22.xml": `none`,
			})
			if c.restart {
				n.shutdown()
				n.adjust = func(cfg *Config) {
					if cfg.LeaveRunning = true; c.unseal {
						withFakeUnseal(cfg)
					}
				}
				n.start()
			}
			n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
			r := n.leader.awaitOutcome(t, a).Tests
			n.awaitAllClosed()
			n.shutdown()
			if r == nil || r.Failed != 1 {
				t.Fatalf("the reports are %+v", r)
			}
			data, err := json.Marshal(r)
			if err != nil {
				t.Fatal(err)
			}
			if shown := strings.Contains(string(data), "hunter22"); shown != c.fork {
				t.Errorf("secret visible = %v in %s", shown, data)
			}
			if c.text == "" && (len(r.Failures) > 0 || len(r.Broken) != 1) || c.text != "" && r.Failures[0].Text != c.text {
				t.Errorf("unexpected report %s", data)
			}
		})
	}
}

// Secrets are masked in the outcome line of the job log.
func TestSecretsInSystemLog(t *testing.T) {
	n := newTestNode(t)
	n.adjust = withFakeUnseal
	n.start()
	a := ref(1, 1, 7)
	wanted := job(a, func(j *pipeline.Job) { j.Secrets = []string{"TOKEN"} })
	wanted.Work.Secrets = map[string][]byte{"TOKEN": []byte("acme/api|TOKEN|hunter22")}
	n.leader.assign(wanted)
	log := filepath.Join(n.exec.awaitRun(t, a).task.Dir, logFile)
	n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Message: "no file hunter22"})
	n.leader.awaitOutcome(t, a)
	n.awaitAllClosed()
	n.shutdown()
	if text, err := os.ReadFile(log); err != nil || !strings.Contains(string(text), "no file ***") {
		t.Errorf("log = %s, %v; want the secret masked", text, err)
	}
}
