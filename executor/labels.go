package executor

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
)

func (t Task) scope() label.Scope { return label.Scope{Cluster: t.Cluster, Node: t.Node} }

// labels returns the labels of one of the attempt's resources. name may be empty.
func labels(t Task, role, name string) map[string]string {
	return t.scope().AttemptLabels(t.Ref, role, name)
}

// refName returns a file or directory name that is unique to the attempt.
func refName(ref fsm.AttemptRef) string { return fmt.Sprintf("%s_%d_%s", ref.Job, ref.N, ref.Token) }

// parseRefName is the inverse of refName.
func parseRefName(name string) (fsm.AttemptRef, error) {
	parts := strings.Split(name, "_")
	if len(parts) != 3 {
		return fsm.AttemptRef{}, fmt.Errorf("invalid attempt name %q", name)
	}
	return label.ParseRef(parts[0], parts[1], parts[2])
}
