package jobspec

import "slices"

// Call is a job that calls a reusable workflow. It is not in the plan itself: each job of that workflow describes it.
type Call struct {
	// Name is unique in the build. Of is set if the call has a matrix, and is the same for all its combinations.
	Name string `json:"name"`
	Of   string `json:"of,omitempty"`
	// RunsIf has the states of the call's own dependencies in which its workflow starts.
	RunsIf States `json:"runs_if,omitempty"`
	// FailFast and MaxParallel apply to the calls with the same Of.
	FailFast    bool `json:"fail_fast,omitempty"`
	MaxParallel int  `json:"max_parallel,omitempty"`
	// DynamicMatrix is as in Spec.
	DynamicMatrix bool `json:"dynamic_matrix,omitempty" since:"12" optional:"true"`
}

// MergeResults returns the result of a matrix or a call from the results of two of its parts. An empty one is ignored.
func MergeResults(a, b string) string {
	order := []string{"skipped", "success", "cancelled", "failure"}
	if slices.Index(order, b) > slices.Index(order, a) {
		return b
	}
	return a
}
