package fsm

import "time"

// Transition is an entry in the outbox. It records that a build or job changed its status. The leader publishes
// transitions in order of Seq and then acknowledges them with AckEvents. Delivery is at least once, so consumers
// should deduplicate by Seq.
type Transition struct {
	Seq    uint64    `json:"seq"` // starts at 1
	At     time.Time `json:"at"`
	Kind   string    `json:"kind"` // "build" or "job"
	Build  BuildID   `json:"build"`
	Job    *JobID    `json:"job,omitempty"`
	Name   string    `json:"name,omitempty"` // name of the job
	Repo   string    `json:"repo"`
	SHA    string    `json:"sha"`
	Ref    string    `json:"ref"`
	Status Status    `json:"status"`
	Cause  Cause     `json:"cause,omitempty"`
	Node   NodeID    `json:"node,omitempty"`
	N      int       `json:"attempt,omitempty"`
	// Outcome is Skipped for a build that passes although nothing ran, and otherwise empty.
	Outcome Status `json:"outcome,omitempty"`
	// Tests is set when a job that reported tests ends.
	Tests *TestCounts `json:"tests,omitempty"`
}

// TestCounts holds the totals of a TestReport.
type TestCounts struct {
	Passed  int `json:"passed"`
	Failed  int `json:"failed"`
	Skipped int `json:"skipped"`
}

// maxOutbox limits the transitions that are kept while a sink is unavailable. Above it, the oldest are dropped, and
// State.OutboxLen reports how many.
const maxOutbox = 50_000
