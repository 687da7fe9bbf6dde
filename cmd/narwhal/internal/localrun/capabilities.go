package localrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// grantAll returns the command that grants every capability. In a local run, only Config.Allow limits them.
func grantAll() fsm.Command {
	var names []string
	for _, c := range pipeline.AllCapabilities() {
		names = append(names, string(c))
	}
	set := []fsm.SettingValue{{Name: settings.Capabilities, Value: strings.Join(names, ",")}}
	return fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: set, By: localUser}}
}

// checkAllowed returns an error if jobs that are not skipped need more than allow has. They would wait forever.
func checkAllowed(jobs []pipeline.Job, allow pipeline.Allowlist) error {
	var first string
	var missing pipeline.Allowlist
	for i := range jobs {
		if jobs[i].Skip != "" {
			continue
		}
		more := slices.Concat(allow, missing).Missing(&jobs[i])
		if first == "" && len(more) > 0 {
			first = fmt.Sprintf("job %s needs %s", jobs[i].Name, strings.Join(more, ", "))
		}
		missing = append(missing, more...)
	}
	if first == "" {
		return nil
	}
	return fmt.Errorf("%s: if you trust the pipeline, add `%s`", first, fsm.AllowFlags(missing))
}

// dockerRefusals returns the reasons why steps get no engine and no builder. In a local run, they replace the grants.
func dockerRefusals(allow pipeline.Allowlist) jobspec.DockerRefusals {
	refusal := func(c pipeline.Capability) string {
		if slices.Contains(allow, string(c)) {
			return ""
		}
		return fmt.Sprintf("if you trust the steps, add `--allow %s`", c)
	}
	return jobspec.DockerRefusals{Engine: refusal(pipeline.CapDocker), Builder: refusal(pipeline.CapImageBuild)}
}
