package runner

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowPlanGivesUpItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Runner{planSlots: make(chan struct{}, 1)}
		began := time.Now()

		releaseSlow, _ := r.takePlanSlot(t.Context())
		release, _ := r.takePlanSlot(t.Context())
		releaseSlow()
		if waited := time.Since(began); waited != planSlotTime || len(r.planSlots) != 1 {
			t.Errorf("waited %s, and %d slots are taken", waited, len(r.planSlots))
		}

		release()
		if len(r.planSlots) != 0 {
			t.Error("the slot is still taken")
		}
	})
}
