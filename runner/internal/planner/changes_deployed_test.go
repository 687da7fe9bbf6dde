package planner

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestNewBranchIsComparedWithTheCurrentDeployment(t *testing.T) {
	const file = "jobs: {ship: {when: {path: api/**, branch: side}, environment: shared, steps: [{command: x}]}}"

	for name, tt := range map[string]struct{ deployed, sha, want string }{
		"the same files":          {"1", "web", "skipped"},
		"another branch's change": {"api", "web", "skipped"},
		"a newer base":            {"web+3", "web on 2", "skipped"},
		"a squashed change":       {"2 on a branch", "web on 2", "skipped"},
		"an own change":           {"web", "api", "runs"},
		"a new release":           {"api", "web on 2", "inherited"},
		"no deployment":           {"", "web", "inherited"},
		"the commit is gone":      {"gone", "web", "inherited"},
		"no common history":       {"orphan", "web", "inherited"},
		"no commits":              {"3", "3", "inherited"},
	} {
		g := newServiceGraph(map[string]string{"narwhal.yml": file})
		g.add("2 on a branch", map[string]string{"api/v": "2"}, "1")

		work := g.push("", tt.sha)
		work.BaseBranch = "main"
		work.Pending = map[string]pipeline.Changes{"": {All: true}}
		work.Deployed = map[string]string{"shared\nship": tt.deployed}

		if got := g.decision(t, work); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
