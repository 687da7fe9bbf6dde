package runner

import (
	"testing"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestJobsBurstOnlyAfterARollingUpgrade(t *testing.T) {
	for version, want := range map[uint]bool{0: false, 9: false, 10: true} {
		p := pipeline.Pipeline{Jobs: []pipeline.Job{{CPUBurst: true}}}
		if p = downgradePlan(link.Work{StateVersion: version}, &p); p.Jobs[0].CPUBurst != want {
			t.Errorf("state version %d: CPUBurst = %t, want %t", version, !want, want)
		}
	}
}
