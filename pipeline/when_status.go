package pipeline

import "go.yaml.in/yaml/v3"

// statusNames are the values of when.status.
var statusNames = []string{"success", "failure", "canceled", "timeout"}

// status reads when.status.
func (r *reader) status(c *condition, n *yaml.Node) {
	c.success = false
	for _, s := range r.oneOrMore(n, "when.status", maxNameLen, maxPaths) {
		switch s.text {
		case "success":
			c.success = true
		case "failure":
			c.failure = true
		case "canceled":
			c.cleanup.Canceled = true
		case "timeout":
			c.cleanup.Timeout = true
		default:
			r.errorf(s.at, "when.status: %s", invalidChoice(s.text, statusNames))
		}
	}
}

// isCleanup reports whether c lets a step run after its job is stopped.
func (c condition) isCleanup() bool { return c.cleanup != Cleanup{} }

// statuses returns the values of when.status that w stands for.
func (w When) statuses() (names []string) {
	runs := []bool{w.On == OnSuccess || w.On == Always, w.On == OnFailure || w.On == Always, w.Cleanup.Canceled,
		w.Cleanup.Timeout}
	for i, name := range statusNames {
		if runs[i] {
			names = append(names, name)
		}
	}
	return names
}
