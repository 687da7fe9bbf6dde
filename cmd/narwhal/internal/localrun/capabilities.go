package localrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// grantAll returns the command that grants every capability. In a local run, only allow limits them. The capability
// engine is granted only if it is allowed, because each job would otherwise say that it runs without.
func grantAll(allow pipeline.Allowlist) fsm.Command {
	var names []string
	for _, c := range pipeline.AllCapabilities() {
		if c != pipeline.CapEngine || allowsEngine(allow) {
			names = append(names, string(c))
		}
	}
	set := []fsm.SettingValue{{Name: settings.Capabilities, Value: strings.Join(names, ",")}}
	return fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: set, By: localUser}}
}

func allowsEngine(allow pipeline.Allowlist) bool {
	return slices.Contains(allow, string(pipeline.CapEngine))
}

// checkAllowed returns an error if jobs that are not skipped need more than allow has. They would wait forever.
func checkAllowed(jobs []pipeline.Job, allow pipeline.Allowlist) error {
	var first, advice string
	var missing pipeline.Allowlist
	for i := range jobs {
		if jobs[i].Skip != "" {
			continue
		}
		more := slices.Concat(allow, missing).Missing(&jobs[i])
		if first == "" && len(more) > 0 {
			first = fmt.Sprintf("job %s needs %s", jobs[i].Name, strings.Join(more, ", "))
		}
		if allowsEngine(allow) && slices.Contains(more, string(pipeline.CapDocker)) {
			advice = "; or " + grant.PrivateEngineAdvice(&jobs[i])
		}
		missing = append(missing, more...)
	}
	if first == "" {
		return nil
	}
	return fmt.Errorf("%s: if you trust the pipeline, add `%s`%s", first, fsm.AllowFlags(missing), advice)
}

// noteTurn tells the user if a job waits for its turn on the host's engine, and reports whether it does.
func (r *localRun) noteTurn(s *fsm.State, j *fsm.Job) bool {
	if j.Status != fsm.Queued {
		return false
	}

	for n := range s.Nodes() {
		if holder := s.TurnHolder(n); holder != nil && n.TakesTurns(j) {
			r.out.Notef("job %s waits while job %s uses the host's Docker engine; with --allow engine, each has its own",
				j.Name, holder.Name)
			return true
		}
	}
	return false
}

// dockerRefusals returns the reasons why steps get no engine and no builder. In a local run, they replace the grants.
func dockerRefusals(allow pipeline.Allowlist) jobspec.DockerRefusals {
	refusal := func(c pipeline.Capability) string {
		if slices.Contains(allow, string(c)) {
			return ""
		}
		return fmt.Sprintf("if you trust the steps, add `--allow %s`", c)
	}
	return jobspec.DockerRefusals{
		Engine: refusal(pipeline.CapDocker), Builder: refusal(pipeline.CapImageBuild), PrivateEngine: refusal(pipeline.CapEngine),
	}
}
