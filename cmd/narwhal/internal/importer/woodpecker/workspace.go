package woodpecker

import (
	"path"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// workspace checks that the steps do not depend on the location of the checkout.
func (w *workflow) workspace(n *source.Node) {
	if n.IsNull() {
		return
	}
	f := w.Fields(n)
	base, dir := w.String(f.Take("base")), w.String(f.Take("path"))
	f.Close()
	root := base
	if root == "" && path.IsAbs(dir) {
		root = dir
	}
	if root == droneWorkspace && base == "" {
		return
	}
	steps := w.doc.Get("steps")
	if root == "/go" || strings.HasPrefix(root, "/go/") ||
		root != "" && (steps.Mentions(root) || w.doc.Get("pipeline").Mentions(root)) {
		w.Problem(n.At(), "the steps depend on the workspace being at "+
			draft.Quote(w.substitutions.unmask(path.Join(base, dir))),
			"use paths relative to the workspace, which is always "+draft.Workspace)
		return
	}
	w.Note(n.At(), `"workspace" is left out: no step names its path, which is now `+draft.Workspace)
}

const droneWorkspace = "/drone/src"

// woodpeckerWorkspace matches the default workspace, which ends in the host, owner and name of the repository.
var woodpeckerWorkspace = lazyregexp.New(`/woodpecker/src/[\w-]+\.[\w.-]+/[\w.-]+/[\w.-]+`)

// moveWorkspace returns a scalar, with the default path of the workspace replaced.
func (w *workflow) moveWorkspace(n *source.Node) string {
	s := w.String(n)
	if found := woodpeckerWorkspace.FindString(s); found != "" {
		w.Note(n.Pos, found+" is replaced with "+draft.Workspace)
		s = strings.ReplaceAll(s, found, draft.Workspace)
	}
	if i := strings.Index(s, "/woodpecker/src"); i >= 0 {
		w.Problem(n.PosAt(i), "a step names a path in /woodpecker/src", "use $CI_WORKSPACE or a relative path")
	}
	if w.modernDrone && strings.Contains(s, droneWorkspace) {
		w.Note(n.Pos, droneWorkspace+" is replaced with "+draft.Workspace)
		return strings.ReplaceAll(s, droneWorkspace, draft.Workspace)
	}
	return s
}
