package actions

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestOverlapPinsWhatPlainLookupsPin(t *testing.T) {
	w := newWorld(t)
	w.commit("acme/level0", "1")
	for i := range maxRounds + 1 {
		w.commit(fmt.Sprint("acme/level", i+1), "1", "action.yml", composite(fmt.Sprintf("acme/level%d@v1", i)))
	}

	n := w.node()
	for uses, wantCalls := range map[string]int{
		"./own": 1, "acme/level0@v1": 2, "acme/level0@none": 2, "acme/level1@v1": 3,
		fmt.Sprintf("acme/level%d@v1", maxRounds+1): maxRounds + 1,
	} {
		var job pipeline.Job
		r, calls := n.resolver(), 0
		r.Overlap(t.Context(), func() {
			calls++
			must(t, n.pinWith(r, &job, uses))
		})

		if want := n.pin(uses); calls != wantCalls || !reflect.DeepEqual(job.Workflow, want) {
			t.Errorf("%s: got %+v after %d calls, want %+v after %d", uses, job.Workflow, calls, want, wantCalls)
		}
	}
}
