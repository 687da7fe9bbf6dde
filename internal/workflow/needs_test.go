package workflow

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

func TestNeedsContext(t *testing.T) {
	type out = map[string]string
	job := Need{ID: "a", Key: "a"}
	call := Need{
		ID: "a", Key: "a", Jobs: []Need{{ID: "x", Key: "a/x"}, {ID: "y", Key: "a/y"}}, Inputs: expr.Strings(out{"n": "7"}),
		Outputs: expr.Strings(out{"v": "${{ jobs.x.outputs.v }}-${{ inputs.n }}-${{ jobs.y.result }}"}),
	}
	for name, tt := range map[string]struct {
		need    Need
		results []jobspec.Result
		want    string
	}{
		"the last value wins unless it is empty": {job, []jobspec.Result{
			{Key: "a", Result: "success", Outputs: out{"v": "1", "w": "1"}},
			{Key: "a", Result: "skipped"},
			{Key: "a", Result: "success", Outputs: out{"v": "2", "w": ""}},
			{Key: "ab", Result: "failure", Outputs: out{"v": "3"}},
		}, `{"a":{"result":"success","outputs":{"v":"2","w":"1"}}}`},
		"a failure hides the jobs that it canceled": {job, []jobspec.Result{
			{Key: "a", Result: "failure"}, {Key: "a", Result: "cancelled"}, {Key: "a", Result: "success"},
		}, `{"a":{"result":"failure","outputs":{}}}`},
		"a call with a skipped job": {call, []jobspec.Result{
			{Key: "a/x", Result: "success", Outputs: out{"v": "1", "private": "2"}}, {Key: "a/y", Result: "skipped"},
		}, `{"a":{"result":"success","outputs":{"v":"1-7-skipped"}}}`},
		"a skipped call": {call, []jobspec.Result{{Key: "a", Result: "skipped"}}, `{"a":{"result":"skipped","outputs":{}}}`},
	} {
		needs, err := NeedsContext([]Need{tt.need}, tt.results, expr.Value{})
		if got, _ := needs.MarshalJSON(); err != nil || string(got) != tt.want {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, tt.want)
		}
	}
}
