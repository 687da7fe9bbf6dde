package workflow

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// NeedsContext returns the needs context of a job. results must be in the order in which the jobs ended. contexts
// provides github and vars to the outputs of reusable workflows.
func NeedsContext(needs []Need, results []jobspec.Result, contexts expr.Value) (expr.Value, error) {
	fields := make([]expr.Field, len(needs))
	for i, need := range needs {
		result := need.result(results)
		outputs := need.jobOutputs(results)
		if !need.Outputs.IsNull() && result != "skipped" {
			var err error
			if outputs, err = need.callOutputs(results, contexts); err != nil {
				return expr.Value{}, err
			}
		}
		fields[i] = expr.Field{Key: need.ID, Value: expr.Map().With("result", expr.Str(result)).With("outputs", outputs)}
	}
	return expr.Map(fields...), nil
}

// result merges the results of a job, of its matrix, or of all jobs that it calls.
func (n Need) result(results []jobspec.Result) string {
	merged := ""
	for _, r := range results {
		if r.Key == n.Key || strings.HasPrefix(r.Key, n.Key+"/") {
			merged = jobspec.MergeResults(merged, r.Result)
		}
	}
	return cmp.Or(merged, "skipped")
}

// jobOutputs merges the outputs of a matrix. The last job that ends with a value that is not empty provides it.
func (n Need) jobOutputs(results []jobspec.Result) expr.Value {
	outputs := make(map[string]string)
	for _, r := range results {
		for name, value := range r.Outputs {
			if r.Key == n.Key && value != "" {
				outputs[name] = value
			}
		}
	}
	return expr.Strings(outputs)
}

// callOutputs evaluates the outputs of a reusable workflow.
func (n Need) callOutputs(results []jobspec.Result, contexts expr.Value) (expr.Value, error) {
	jobs, err := NeedsContext(n.Jobs, results, contexts)
	if err != nil {
		return expr.Value{}, err
	}
	scope := expr.Scope{Contexts: contexts.With("jobs", jobs).With("inputs", n.Inputs)}
	outputs := make(map[string]string)
	for name, template := range n.Outputs.Fields() {
		value, err := scope.Text(template.String())
		if err != nil {
			return expr.Value{}, fmt.Errorf("output %s of job %s: %w", name, n.Key, err)
		}
		if value != "" {
			outputs[name] = value
		}
	}
	return expr.Strings(outputs), nil
}
