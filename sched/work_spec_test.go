package sched

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// A worker of an earlier release reads only the Spec.
func TestSpecHasTheLimitAndNoLease(t *testing.T) {
	planned := &pipeline.Job{OnNodeLoss: pipeline.NodeLossRerun}

	sized := effectiveSpec(&fsm.Job{Spec: planned, Sized: &pipeline.Resources{Memory: 1 << 30}, MemoryLimit: 4 << 30})
	if sized.Resources.Memory != 4<<30 {
		t.Errorf("resources = %s, want the limit of 4Gi", sized.Resources)
	}

	deployment := effectiveSpec(&fsm.Job{Spec: planned, Sized: &sized.Resources, StartsOnce: true})
	if deployment.OnNodeLoss != pipeline.NodeLossRerun {
		t.Errorf("on_node_loss is %s, so the node would stop the deployment without a leader", deployment.OnNodeLoss)
	}
}
