package sched

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestLeaderWaitsForCleanupSteps(t *testing.T) {
	s := newFakeLog().state
	j := &fsm.Job{Spec: &pipeline.Job{Timeout: time.Hour, Steps: make([]pipeline.Step, 1)}}
	without := phase{started: true}.limit(s, j)
	j.Spec.Steps[0].When.Cleanup.Canceled = true // a cancellation can arrive just before the timeout
	if with := (phase{started: true}).limit(s, j); with != without+pipeline.CleanupTimeout {
		t.Errorf("the limit is %s with a cleanup step, and %s without", with, without)
	}
}
