package pipeline

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/lib/yamldoc"
)

// loader turns a pipeline file and the files that it includes into one tree without "include", "extends" and templates.
// The reader then checks and plans that tree like the tree of a single file.
type loader struct {
	*reader
	source *Source
	bangs  []*yaml.Node
	total  yamldoc.Size // of all files and copies so far, with aliases expanded
	// stopped is set once a limit is exceeded or a file cannot be read. failure is the error of such a read.
	stopped bool
	failure error

	includes int
	repos    map[[2]string]Tree // by repository and ref
	used     map[location]bool  // the files that some pipeline includes
	stack    []location         // the files that are being included, outermost first
	included map[string]bool    // the includes of the current pipeline, with their inputs

	// For the warnings of the current pipeline.
	withJobs    []includedJobs
	repeated    map[string]bool // the files that are included more than once
	includeWork int             // of all pipelines
	foreign     foreignJobs
}

// location identifies a file. repo and ref are empty for a file of the build's own commit.
type location struct{ repo, ref, path string }

func (l location) String() string {
	if l.repo == "" {
		return l.path
	}
	return l.repo + "@" + l.ref + ":" + l.path
}

// include is an entry of "include".
type include struct {
	location
	at     *yaml.Node
	inputs []entry
}

var filesTooLarge = fmt.Sprintf("the pipeline's files are larger than %d MiB in total", maxExpanded>>20)

func newLoader(s *Source) *loader {
	return &loader{
		reader: &reader{anchors: map[*yaml.Node]yamldoc.Size{}, budget: maxExpanded}, source: s,
		repos: map[[2]string]Tree{}, used: map[location]bool{},
	}
}

// parse returns the tree of a file, or nil if it has reported an error.
func (l *loader) parse(f *sourceFile) *yaml.Node {
	if len(f.data) <= MaxSize {
		f.data = textfile.Decode(f.data)
	}
	root, size, e := yamldoc.Read(f.data, l.anchors, `"steps" or "jobs"`)
	if e != nil {
		l.errs = append(l.errs, f.errorAt(e.Line, e.Column, e.Message))
		l.stopped = true // otherwise many includes of one invalid file would each be parsed
		return nil
	}
	l.bangs = append(l.bangs, markBangs(f.data, root)...)
	l.files.add(f, root)
	if size.Bytes = max(size.Bytes, len(f.data)); !l.grow(root, size) {
		return nil
	}

	l.warnIgnoredJobs(root)
	return root
}

// grow adds to the size of the pipeline. It reports an error at n and returns false if a limit is exceeded.
func (l *loader) grow(n *yaml.Node, size yamldoc.Size) bool {
	l.total.Nodes += size.Nodes
	l.total.Bytes += size.Bytes
	switch {
	case l.stopped:
	case l.total.Nodes > maxNodes:
		l.stopf(n, `the pipeline's files have more than %d values in total after expanding aliases and "extends"`, maxNodes)
	case l.total.Bytes > maxExpanded:
		l.stopf(n, `%s after expanding aliases, inputs and "extends"`, filesTooLarge)
	}
	return !l.stopped
}

func (l *loader) stopf(n *yaml.Node, format string, args ...any) {
	l.errorf(n, format, args...)
	l.stopped = true
}

// load returns the tree of a pipeline, or nil if it has reported an error or set l.failure.
func (l *loader) load(doc Document) *yaml.Node {
	before := len(l.errs)
	root := l.parse(&sourceFile{name: doc.Path, data: doc.Data})
	if root == nil || !usesReuse(root) {
		return root
	}
	l.stack, l.included = []location{{path: doc.Path}}, map[string]bool{}
	l.withJobs, l.repeated, l.foreign = nil, map[string]bool{}, foreignJobs{defined: map[string]bool{}}
	root = l.withIncludes(l.rewrite(root, nil, nil))
	if len(l.errs) > before || l.stopped {
		return nil
	}
	if root = l.applyExtends(root); len(l.errs) > before {
		return nil
	}
	l.warnIncludes(root)
	l.warnForeignChanges()
	return root
}

// usesReuse reports whether a file has "include", "extends" or a template.
func usesReuse(root *yaml.Node) bool {
	for _, top := range quietEntries(root) {
		if top.key == "include" {
			return true
		}
		if top.key == "jobs" && slices.ContainsFunc(quietEntries(top.value), func(job entry) bool {
			return isTemplate(job.key) || hasEntry(quietEntries(job.value), "extends")
		}) {
			return true
		}
	}
	return false
}

// quietEntries is like reader.entries, but reports no errors. It returns nil if n is not a map.
func quietEntries(n *yaml.Node) []entry {
	discard := reader{files: fileSet{{}}}
	all, _ := discard.entries(n, "")
	return all
}

// withIncludes merges the rewritten tree of the last file on l.stack into the files that it includes.
func (l *loader) withIncludes(root *yaml.Node) *yaml.Node {
	list, own := cutKey(root, "include")
	if list == nil {
		return root
	}
	base := mapNode(root, nil)
	for _, n := range asList(list) {
		if in, ok := l.readInclude(n); ok && !l.stopped {
			if tree := l.include(in); tree != nil {
				base = merger{loader: l, siblings: true}.top(base, tree)
			}
		}
	}
	return merger{loader: l}.top(base, own)
}

// asList returns the elements of a list, or else n itself.
func asList(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

// readInclude reads an entry of "include". A path without "repo" is in the repository of the including file.
func (l *loader) readInclude(n *yaml.Node) (include, bool) {
	before, parent := len(l.errs), l.stack[len(l.stack)-1]
	in := include{location: location{repo: parent.repo, ref: parent.ref}, at: n}
	if n.Kind != yaml.MappingNode {
		in.path = l.includePath(n, "include")
		return in, in.path != "" && len(l.errs) == before
	}
	all, _ := l.fields(n, "include", includeSection)
	l.requireKeys(n, "include", all, includeSection)
	if hasEntry(all, "repo") != hasEntry(all, "ref") {
		l.errorf(n, `include: "repo" and "ref" must be set together; "ref" is a tag or a full commit SHA`)
	}
	for _, e := range all {
		switch e.key {
		case "path":
			in.path = l.includePath(e.value, "include.path")
		case "repo":
			in.repo = l.includeName(e.value, "include.repo", "the name of a repository of the cluster, such as acme/templates")
		case "ref":
			in.ref = l.includeName(e.value, "include.ref", "a tag or a full commit SHA")
			l.warnUnpinned(e.value, parent, in.ref)
		case "inputs":
			in.inputs, _ = l.entries(e.value, "include.inputs")
		}
	}
	return in, in.path != "" && len(l.errs) == before
}

func (l *loader) includePath(n *yaml.Node, keyPath string) string {
	s, ok := l.line(n, keyPath, maxIncludePath)
	switch name := strings.TrimPrefix(s, "./"); {
	case !ok:
	case strings.Contains(s, "://"):
		l.errorf(n, `%s: URLs are not supported; use {repo: NAME, ref: TAG, path: FILE}`, keyPath)
	case !fs.ValidPath(name) || strings.Contains(name, `\`):
		l.errorf(n, `%s: %s: expected a path relative to the repository root, without "..", \ or a leading /`, keyPath, quote(s))
	case strings.Contains(name, "*"):
		l.errorf(n, "%s: %s: globs are not supported; list each file", keyPath, quote(s))
	case !isYAMLName(name):
		l.errorf(n, "%s: %s: the name must end with .yml or .yaml", keyPath, quote(s))
	default:
		return name
	}
	return ""
}

// includeName reads a repository's name or a ref. Neither can be a URL, an option or a revision expression of git.
func (l *loader) includeName(n *yaml.Node, keyPath, expected string) string {
	s, ok := l.line(n, keyPath, maxGroupName)
	if ok && (!matches(s, "a0_", "a0_./+@-", maxGroupName) || strings.Contains(s, "..") || !fs.ValidPath(s)) {
		l.errorf(n, "%s: expected %s, found %s", keyPath, expected, quote(s))
	}
	return s
}

// include returns the tree of an included file. It returns nil after an error, and if the pipeline has already included
// the file with the same inputs.
func (l *loader) include(in include) *yaml.Node {
	if !l.mayInclude(in) {
		return nil
	}
	data, ok := l.readFile(in)
	if !ok {
		return nil
	}
	l.used[in.location] = true
	f := &sourceFile{name: in.String(), data: data, includedFrom: l.files.position(in.at)}
	if parent, _ := l.files.locate(in.at); parent.includedFrom != "" {
		f.includedFrom += ", from " + parent.includedFrom
	}
	root := l.parse(f)
	if root == nil {
		return nil
	}
	if _, ok := l.entries(root, "top level"); !ok {
		return nil
	}
	declared := l.declaredInputs(root)
	values, ok := l.includeInputs(in, declared)
	key := fmt.Sprintf("%q %q", in.location, values)
	if !ok || l.included[key] {
		l.repeated[f.name] = true
		return nil
	}
	l.included[key] = true
	l.stack = append(l.stack, in.location)
	defer func() { l.stack = l.stack[:len(l.stack)-1] }()
	_, root = cutKey(l.rewrite(root, declared, values), "inputs")
	if in.repo != "" {
		l.foreign.add(root)
	}
	tree := l.withIncludes(root)
	if hasJobs(root) {
		l.addJobs(f.name, tree)
	}
	return tree
}

// mayInclude checks for cycles, and checks the limits on the depth and the number of includes.
func (l *loader) mayInclude(in include) bool {
	l.includes++
	switch first := slices.Index(l.stack, in.location); {
	case first >= 0:
		var names []string
		for _, file := range l.stack[first:] {
			names = append(names, short(file.String()))
		}
		l.errorf(in.at, "include: cycle: %s → %s", strings.Join(names, " → "), names[0])
	case len(l.stack) > maxIncludeDepth:
		l.errorf(in.at, "include: files are nested more than %d levels deep", maxIncludeDepth)
	case l.includes > maxIncludes:
		l.stopf(in.at, "include: too many includes; the limit is %d", maxIncludes)
	default:
		return true
	}
	return false
}

func (l *loader) readFile(in include) ([]byte, bool) {
	tree, err := l.treeOf(in.location)
	var data []byte
	if err == nil {
		data, err = readRegularFile(tree, in.path)
	}
	prefix := "include"
	if in.repo != "" {
		prefix += ": " + in.repo + "@" + in.ref
	}
	if problem, ok := errors.AsType[RepoError](err); ok {
		l.errorf(in.at, "%s: %s", prefix, problem)
	} else if err != nil {
		l.failure, l.stopped = fmt.Errorf("%s: include %s: %w", l.files.position(in.at), in.location, err), true
	}
	return data, err == nil
}

// treeOf opens each ref of a repository once, so that all of its files come from the same commit.
func (l *loader) treeOf(file location) (Tree, error) {
	key := [2]string{file.repo, file.ref}
	switch {
	case file.repo == "" && l.source.Tree != nil:
		return l.source.Tree, nil
	case file.repo == "" || l.source.OpenRepo == nil:
		return nil, RepoError("other files cannot be read here")
	case l.repos[key] != nil:
		return l.repos[key], nil
	case len(l.repos) == maxIncludeRepos:
		return nil, RepoError(fmt.Sprintf("too many repositories and refs; the limit is %d", maxIncludeRepos))
	}
	tree, err := l.source.OpenRepo(file.repo, file.ref)
	if err == nil {
		l.repos[key] = tree
	}
	return tree, err
}

// declaredInputs reads the top-level "inputs" of a file.
func (l *loader) declaredInputs(root *yaml.Node) []Input {
	for _, e := range quietEntries(root) {
		if e.key == "inputs" {
			return l.readInputs(e.value)
		}
	}
	return nil
}

// includeInputs returns the value of every input that an included file declares. The values are in the syntax of the
// file: a string may have references, and a literal ${ is escaped.
func (l *loader) includeInputs(in include, declared []Input) (values map[string]string, ok bool) {
	before := len(l.errs)
	values = make(map[string]string, len(declared))
	byName := make(map[string]Input, len(declared))
	for _, input := range declared {
		byName[input.Name], values[input.Name] = input, escapeRefs(input.Default)
		if input.Required && !input.HasDefault && !hasEntry(in.inputs, input.Name) {
			l.errorf(in.at, "include: %s: missing required input %s", in.location, quote(input.Name))
		}
	}
	for _, e := range in.inputs {
		if input, known := byName[e.key]; known {
			values[e.key] = l.includeInput(input, e.value)
			continue
		}
		hint := "it declares no inputs"
		if len(declared) > 0 {
			hint = "valid inputs: " + joinNames(slices.Sorted(maps.Keys(byName)))
		}
		l.errorf(e.at, "include: %s has no input %s; %s", in.location, quote(e.key), hint)
	}
	return values, len(l.errs) == before
}

func (l *loader) includeInput(input Input, n *yaml.Node) string {
	keyPath := "include.inputs." + short(input.Name)
	s, ok := l.rawScalar(n, keyPath, "a value")
	if !ok {
		return ""
	}
	if input.Type == "boolean" {
		s = lowerBoolean(s)
	}
	_, err := splitRefs(s)
	if err == nil {
		err = input.Check(s) // only a string can have a reference
	}
	if err != nil {
		l.errorf(n, "%s: %v", keyPath, err)
	}
	return s
}

func escapeRefs(s string) string { return strings.ReplaceAll(s, "${", "$${") }
