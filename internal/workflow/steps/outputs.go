package steps

import (
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// finish evaluates the job's outputs and its environment's URL, whatever its result is. An error fails a job that has
// passed.
func (r *runner) finish() Outcome {
	o := Outcome{Result: r.result}
	if r.endedEarly != "" && o.Status == fsm.Passed { // its outputs are incomplete
		o.Cause = fsm.CauseNotRunHere
		o.Message = r.endedEarly
		return o
	}

	var err error
	if o.Outputs, err = r.jobOutputs(); err == nil {
		o.EnvironmentURL, err = r.environmentURL()
	}
	switch {
	case err == nil:
	case o.Failed():
		r.Host.Warnf("%v", err)
	default:
		o.Result = failure(err.Error())
	}
	return o
}

func (r *runner) jobOutputs() (map[string]string, error) {
	values, err := expandStrings(r.scope(r.root), r.job.Program.Outputs, "outputs")
	if err != nil {
		return nil, err
	}
	outputs := make(map[string]string)
	for name, v := range values.Fields() {
		switch value := v.String(); {
		case value == "":
			r.Host.Logf("output %s is empty, and is not passed on", name)
		case r.Mask.String(name+"="+value) != name+"="+value:
			r.Host.Warnf("output %s contains a secret, and is not passed on", name)
		default:
			outputs[name] = value
		}
	}
	if err := pipeline.CheckOutputs(outputs); err != nil {
		return nil, fmt.Errorf("outputs: %w", err)
	}
	return outputs, nil
}

func (r *runner) environmentURL() (string, error) {
	url, err := r.scope(r.root).Text(r.job.Program.EnvironmentURL)
	switch {
	case err != nil || url == "":
		return "", inKey("environment.url", err)
	case r.Mask.String(url) != url:
		r.Host.Warnf("environment.url contains a secret, and is not stored")
	case !pipeline.IsEnvironmentURL(url):
		r.Host.Warnf("environment.url is not an http or https URL of at most 1 KiB, and is not stored")
	default:
		return url, nil
	}
	return "", nil
}
