package jobspec

// Step is the part of a step of narwhal.yml that the supervisor evaluates. It is replicated state. Run, Shell, Workdir
// and the values of the maps are templates.
type Step struct {
	// File, Line and Column are the position of "uses" or "run".
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`
	Column int    `json:"column,omitempty"`

	ID string `json:"id,omitempty"`
	// If is empty if the planner has decided the condition. The step's "when" has the states in which it can hold, so
	// it has no implicit success().
	If string `json:"if,omitempty"`
	// Env holds the step's variables that have an expression.
	Env map[string]string `json:"env,omitempty"`

	Uses    string            `json:"uses,omitempty"`
	With    map[string]string `json:"with,omitempty"`
	Run     string            `json:"run,omitempty"`
	Shell   string            `json:"shell,omitempty"`
	Workdir string            `json:"workdir,omitempty"`
}

// Source returns the step's action or script. It is empty for a command, a plugin or an image build. s may be nil.
func (s *Step) Source() string {
	if s == nil {
		return ""
	}
	return s.Uses + s.Run // at most one is set
}
