package outcomes

// This file adds the capability engine to the trust model.

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// The grants of trustScenario.Engine. Both are keys of assets.
const (
	anyEngine       = "engine"
	protectedEngine = "engine:protected"
)

const forkHadEngine = "a fork's job with a private engine"

func (g *generator) engineGrant() string {
	return pick(g, "", "", anyEngine, anyEngine, protectedEngine)
}

// grantCapabilities grants appRepo the capabilities of the scenario.
func (w *world) grantCapabilities() {
	var grants []string
	if w.scenario.Restricted {
		grants = append(grants, "docker:protected", "image-build:protected")
	}
	if w.scenario.Engine != "" {
		grants = append(grants, w.scenario.Engine)
	}

	if grants != nil {
		w.configure("PUT /settings/capabilities?repo="+appRepo, object{"value": strings.Join(grants, ",")})
	}
}

// workerAllow returns what the tokens and the pool of the scenario allow.
func (s *trustScenario) workerAllow() pipeline.Allowlist {
	if s.Engine == "" {
		return nil
	}
	return pipeline.Allowlist{"engine"}
}

// engineAssets returns the asset that an attempt's private engine stands for. A fork may have one on an ephemeral worker.
func (w *world) engineAssets(j *fsm.Job, work *link.Work) []string {
	if !work.Engine {
		return nil
	}
	if w.scenario.Engine == "" || j.Repo != appRepo {
		name := fmt.Sprintf("an engine without a grant in job %s", j.ID)
		w.reach(target{name: name, level: levelProtected}, mark{by: stranger, via: viaCode})
	}

	current, _ := j.Current()
	if w.scenario.Engine == anyEngine && current.Node.IsWorker() && w.scenario.Ephemeral {
		if work.Commit.Fork {
			w.seen[forkHadEngine] = true
		}
		return nil
	}
	return []string{w.scenario.Engine}
}
