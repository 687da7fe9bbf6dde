package jobspec

// States is a set of the states that a job's status functions can tell apart. A single state is a set with one member.
type States uint8

// The states. They describe all jobs that a job depends on, directly or not.
const (
	Succeeded States = 1 << iota // all succeeded
	Failed                       // at least one failed
	Skipped                      // none failed, but at least one was skipped or canceled
	// Canceled and CanceledAndFailed replace the others once the workflow's run is canceled.
	Canceled
	CanceledAndFailed

	AllStates = Succeeded | Failed | Skipped | Canceled | CanceledAndFailed
)
