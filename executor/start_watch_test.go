package executor

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestHungStartIsAbandoned(t *testing.T) {
	for _, c := range []struct{ probeFails, begun bool }{{true, false}, {true, true}, {false, false}, {false, true}} {
		synctest.Test(t, func(t *testing.T) {
			d, began := &Docker{}, time.Now()
			if c.probeFails {
				time.AfterFunc(engineGrace, func() { d.health.record(t.Context(), began, errEngineDown) })
			}

			afterOutage := Task{Ref: fsm.AttemptRef{N: 11}}
			afterOutage.Work.OutageTries = 10

			run, err := d.watchStart(t.Context(), afterOutage, func(_ context.Context, task Task) (Run, error) {
				if !c.probeFails {
					defer task.watch.limit()()
				}
				if c.begun && task.watch.allowBegin() != nil {
					t.Error("the job may not begin")
				}

				time.Sleep(time.Hour)
				if task.watch.allowBegin() == nil {
					t.Error("an abandoned job may begin")
				}
				return nil, errEngineDown
			})

			if held := time.Since(began); held > time.Minute {
				t.Errorf("%+v: the job was held for %s", c, held)
			}
			if safeToRepeat := run != nil || errors.As(err, new(setupError)); safeToRepeat == c.begun {
				t.Errorf("%+v: Start = %v, %v", c, run, err)
			}
			d.starts.Wait()
		})
	}
}
