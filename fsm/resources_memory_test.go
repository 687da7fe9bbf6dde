package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

var memoryShortage = Outcome{Status: Errored, Cause: CauseNodeLost, MemoryShortage: true}

func (env sizingEnv) raisedTo(version uint) sizingEnv {
	env.must(Command{RaiseVersion: &RaiseVersion{Version: version}})
	return env
}

// wantMemory checks the reservation and the limit of a queued job, in MiB.
func (env sizingEnv) wantMemory(id JobID, reserved, limit int64) {
	env.t.Helper()
	j, _ := env.Job(id)
	if j.Status != Queued || j.Request().Memory != reserved*mebibyte || j.MemoryLimit != limit*mebibyte {
		env.t.Errorf("job %s is %s with %s and a limit of %dMi, want queued with %dMi of %dMi",
			id, j.Status, j.Request(), j.MemoryLimit/mebibyte, reserved, limit)
	}
}

// measured returns a queued job whose last run has passed with a peak of 128 MiB.
func (env sizingEnv) measured(spec pipeline.Job) JobID {
	env.t.Helper()
	env.attempt(env.queueJob(TrustProtected, spec), passedWith(500, 128))
	return env.queueJob(TrustProtected, spec)
}

func TestMeasurementsLowerOnlyTheReservation(t *testing.T) {
	for _, measuredAt := range []uint{stateversion.Outcomes, stateversion.SafeDefaults} {
		env := newSizingEnv(t).raisedTo(measuredAt)
		id := env.measured(autoJob)
		env.raisedTo(stateversion.SafeDefaults).wantMemory(id, 192, 1024)

		env.attempt(id, passedWith(500, 512))
		env.wantMemory(env.queueJob(TrustProtected, autoJob), 768, 1024)
	}
}

func TestRaisedLimitOutlastsItsSamples(t *testing.T) {
	for _, raisedAt := range []uint{stateversion.Outcomes, stateversion.SafeDefaults} {
		env := newSizingEnv(t).raisedTo(raisedAt)
		id := env.queueJob(TrustRepository, autoJob)
		env.attempt(id, outOfMemory)
		env.attempt(id, passedWith(500, 128))

		env.raisedTo(stateversion.SafeDefaults)
		for range 2 * maxUsageSamples {
			env.attempt(env.queueJob(TrustRepository, autoJob), passedWith(500, 128))
		}
		env.wantMemory(env.queueJob(TrustRepository, autoJob), 192, 2048)
		env.wantMemory(env.queueJob(TrustProtected, autoJob), 1024, 1024)
	}
}

func TestShortageUsesNoRetry(t *testing.T) {
	env, spec := newSizingEnv(t).raisedTo(stateversion.SafeDefaults), autoJob
	spec.Retry = &pipeline.Retry{Max: 1}
	id := env.measured(spec)

	for _, o := range []Outcome{memoryShortage, memoryShortage, {Status: Errored, Cause: CauseNodeLost}, memoryShortage} {
		env.attempt(id, o)
		env.wantMemory(id, 1024, 1024)
	}
	if j := env.attempt(id, memoryShortage); j.Status != Errored {
		t.Errorf("after four shortages, the job is %s", j.Status)
	}
}

func TestDeploymentReservesItsLimit(t *testing.T) {
	env, spec := newSizingEnv(t), autoJob
	spec.Environment = env.addStaging()
	env.raisedTo(stateversion.SafeDefaults).wantMemory(env.measured(spec), 1024, 1024)
}

func TestReservationExcludesNodesWithTooSmallAHeap(t *testing.T) {
	for capacity, reserved := range map[int64]int64{100: 192, 512: 576, 800: 192} {
		env := newSizingEnv(t).raisedTo(stateversion.SafeDefaults)
		id := env.measured(autoJob)
		env.must(Command{UpsertNode: &UpsertNode{Node: Node{
			ID: "small", Incarnation: 1, Capacity: pipeline.Resources{CPU: 8000, Memory: capacity * mebibyte},
		}}})
		env.wantMemory(id, reserved, 1024)
	}
}
