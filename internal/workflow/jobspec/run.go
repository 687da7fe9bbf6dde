package jobspec

// Run holds the facts of the github context that are not in the build's commit.
type Run struct {
	Attempt int `json:"attempt,omitempty"` // 1, plus the number of retries of the build
}
