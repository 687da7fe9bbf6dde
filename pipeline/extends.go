package pipeline

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/yamldoc"
)

// isTemplate reports whether a key of "jobs" names a template, which never runs.
func isTemplate(name string) bool { return strings.HasPrefix(name, ".") }

// extender resolves "extends" in the jobs of a pipeline.
type extender struct {
	*loader
	declared map[string]*yaml.Node
	names    []string
	resolved map[string]extended
	stack    []string
}

// extended is a job that has been merged with its parents.
type extended struct {
	job   *yaml.Node
	depth int // of its longest chain of parents
}

// applyExtends returns a rewritten tree in which each job is merged with the jobs that it extends. The templates are
// removed.
func (l *loader) applyExtends(root *yaml.Node) *yaml.Node {
	top := pairs(root)
	i := slices.IndexFunc(top, func(e entry) bool { return e.key == "jobs" && len(pairs(e.value)) > 0 })
	if i < 0 {
		return root
	}
	x := extender{loader: l, declared: map[string]*yaml.Node{}, resolved: map[string]extended{}}
	all := pairs(top[i].value)
	for _, e := range all {
		x.declared[e.key], x.names = e.value, append(x.names, e.key)
	}
	var jobs []entry
	for _, e := range all {
		if isTemplate(e.key) {
			x.checkTemplate(e)
		}
		if job := x.resolve(e.key).job; !isTemplate(e.key) {
			jobs = append(jobs, entry{e.key, e.at, job})
		}
	}
	switch {
	case len(jobs) > 0:
		top[i].value = mapNode(top[i].value, jobs)
	case hasEntry(top, "steps"):
		top = slices.Delete(top, i, i+1)
	default:
		l.errorf(top[i].at, `jobs: there are only templates; add a job whose name does not start with "."%s`, l.sharedFileHint())
	}
	return mapNode(root, top)
}

func (x *extender) checkTemplate(e entry) {
	if !isJobName(e.key[1:]) {
		x.errorf(e.at, `jobs: invalid template name %s; use "." and up to %d letters, digits and _ . -`, quote(e.key), maxJobName)
	}
	x.fields(e.value, "template "+quote(e.key), jobSection)
}

// resolve merges a job with its parents. A later parent overrides an earlier one, and the job overrides them all.
func (x *extender) resolve(name string) extended {
	if done, ok := x.resolved[name]; ok {
		return done
	}
	list, own := cutKey(x.declared[name], "extends")
	result := extended{job: own}
	if list != nil {
		x.stack = append(x.stack, name)
		base, m := mapNode(own, nil), merger{loader: x.loader}
		for _, n := range x.parents(list) {
			if parent, ok := x.parent(n); ok {
				base, result.depth = m.job(base, parent.job), max(result.depth, parent.depth+1)
			}
		}
		result.job, x.stack = m.job(base, own), x.stack[:len(x.stack)-1]
	}
	x.resolved[name] = result
	return result
}

func (x *extender) parents(list *yaml.Node) []*yaml.Node {
	all := asList(list)
	if len(all) == 0 || len(all) > maxParents {
		x.errorf(list, "extends: expected 1 to %d names", maxParents)
		return nil
	}
	return all
}

// parent returns the job that an entry of "extends" names, and adds its size to that of the pipeline.
func (x *extender) parent(n *yaml.Node) (parent extended, ok bool) {
	name, ok := x.rawScalar(n, "extends", "the name of a job or template")
	switch first := slices.Index(x.stack, name); {
	case !ok || x.stopped || x.tooManyErrors():
		return parent, false
	case x.declared[name] == nil:
		x.unknownParent(n, name)
		return parent, false
	case first >= 0:
		x.errorf(n, "extends: cycle: %s", short(strings.Join(x.stack[first:], " → ")+" → "+name))
		return parent, false
	case len(x.stack) <= maxExtendsDepth:
		if parent = x.resolve(name); parent.depth < maxExtendsDepth {
			return parent, x.grow(n, yamldoc.Measure(parent.job, map[*yaml.Node]yamldoc.Size{}))
		}
	}
	x.stopf(n, "extends: jobs are nested more than %d levels deep", maxExtendsDepth)
	return parent, false
}

func (x *extender) unknownParent(n *yaml.Node, name string) {
	if s := suggest(name, x.names[:min(len(x.names), maxSuggested)]); s != "" {
		x.errorf(n, "extends: unknown job or template %s: did you mean %s?", quote(name), quote(s))
		return
	}
	x.errorf(n, `extends: unknown job or template %s; define it under "jobs", or include the file that does`, quote(name))
}
