package narwhal

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// mayUseForkFlag lists the files, and directories with a trailing slash, that may use a field named Fork.
var mayUseForkFlag = []string{
	// Intake sets the flag from the request.
	"agent/", "api/builds.go",
	// Display shows what the request said.
	"api/representations.go", "cmd/narwhal/cli/", "notice/forge.go",
	// The trust level is decided, sent to the node in the same field, and read there.
	"fsm/trust.go", "sched/work_grant.go", "link/trust.go",
	// The plan job lowers its own level when it finds the commit on no branch.
	"runner/internal/planner/ref.go",
	// This is Facts.Fork, which the runner sets from the trust level.
	"pipeline/plan.go",
}

// Commit.Fork is only a request's claim. A rule that reads it misses the forks that verification finds.
func TestOnlyTrustReadsTheForkFlag(t *testing.T) {
	sources(t, func(dir, file string, f *ast.File, fset *token.FileSet) {
		allows := func(prefix string) bool { return strings.HasPrefix(file, prefix) }
		if isTest(file) || isTestSupport(dir) || slices.ContainsFunc(mayUseForkFlag, allows) {
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "Fork" {
				t.Errorf("%s uses Fork; use fsm.State.JobGrant, fsm.State.Trust or link.Work.FromFork", fset.Position(s.Pos()))
			}
			return true
		})
	})
}
