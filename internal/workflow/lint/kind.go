package lint

import (
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/lib/yamldoc"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// Kind is the format of a file.
type Kind int

// The kinds of files.
const (
	Pipeline Kind = iota // narwhal.yml
	Workflow
	Action
)

// ActionFiles lists the names that the file of an action may have. The first that exists is read.
var ActionFiles = []string{"action.yml", "action.yaml"}

// Root returns the root of the repository if dir is a directory of workflows. Both are absolute and slash-separated.
func Root(dir string) (root string, ok bool) {
	for _, workflows := range workflow.Directories("") {
		if root, ok := strings.CutSuffix(dir, "/"+workflows); ok {
			return root + "/", true
		}
	}
	return "", false
}

// Detect returns the kind of a file. name is its absolute, slash-separated path, or empty. The path decides if it is the
// usual place of one kind, and otherwise the keys that no pipeline has.
func Detect(name string, data []byte) Kind {
	base := path.Base(name)
	if _, ok := Root(path.Dir(name)); ok {
		return Workflow
	}
	if slices.Contains(pipeline.FileNames(), base) || path.Base(path.Dir(name)) == pipeline.DefaultDir {
		return Pipeline
	}
	root, _, invalid := yamldoc.Read(textfile.Decode(data), map[*yaml.Node]yamldoc.Size{}, "")
	has := func(key string) bool { return invalid == nil && member(root, key) != nil }
	switch {
	case has("runs"):
		return Action
	case has("on"), has("jobs") && slices.ContainsFunc(member(root, "jobs").Content, isWorkflowJob):
		return Workflow
	case slices.Contains(ActionFiles, base) && !has("jobs") && !has("steps") && !has("include"):
		return Action
	}
	return Pipeline
}

func isWorkflowJob(job *yaml.Node) bool {
	return member(job, "runs-on") != nil || member(job, "uses") != nil
}

// member returns the value of a key in a mapping, or nil.
func member(n *yaml.Node, key string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}
