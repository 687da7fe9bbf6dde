package draft

// Condition is an entry of "when". All its fields must match. The zero Condition is on_success.
type Condition struct {
	Events                []string
	Branches, Tags, Paths []Text // globs; the last match decides, and ! excludes
	Env                   []Match
	Status                []string // success, failure, canceled, timeout
	Manual                bool
}

// Match compares a variable with globs.
type Match struct {
	Name  string
	Globs []Text
}

// Always returns the condition of a job or step that runs after success and after failure.
func Always() []Condition { return []Condition{{Status: []string{"success", "failure"}}} }

// Never returns a condition that no build matches.
func Never() []Condition { return []Condition{{Env: []Match{{"NARWHAL", []Text{"false"}}}}} }

// TestAnOutput is the fix for a condition on the result of one job, which "when" cannot express.
const TestAnOutput = `write the result to $NARWHAL_OUTPUT in a step of the other job, ` +
	`and match needs.JOB.outputs.NAME in "when.env"`
