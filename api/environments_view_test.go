package api

import (
	"encoding/json"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestDeploymentNamesTheCommitOfItsSource(t *testing.T) {
	for stored, want := range map[string][2]string{
		`{"sha": "head", "source": {"sha": "run"}}`:                     {"run", ""},
		`{"sha": "head", "source": {"sha": "app", "trigger": "ship"}}`:  {"head", "app"},
		`{"sha": "head", "used_build": true, "source": {"sha": "run"}}`: {"head", "run"},
		`{"sha": "run", "used_build": true, "source": {"sha": "run"}}`:  {"run", ""},
	} {
		var d fsm.Deployment
		if err := json.Unmarshal([]byte(stored), &d); err != nil {
			t.Fatal(err)
		}

		if v := deploymentView("acme/api", "production", &d); [2]string{v.SHA, v.SourceSHA} != want {
			t.Errorf("%s: the commit is %q and its source %q, want %q", stored, v.SHA, v.SourceSHA, want)
		}
	}
}
