package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/yamldoc"
)

const (
	nullTag  = "!!null"
	mergeTag = "!!merge"
)

// plainTags lists the tags that YAML infers for untagged values.
var plainTags = map[yaml.Kind][]string{
	yaml.ScalarNode:   {"!!str", "!!int", "!!float", "!!bool", "!!timestamp", nullTag, mergeTag},
	yaml.MappingNode:  {"!!map"},
	yaml.SequenceNode: {"!!seq"},
}

// reader walks a document that yamldoc.Read has accepted and collects its errors. If a value is invalid, the method
// that reads it records an error and returns false.
type reader struct {
	files    fileSet
	errs     Errors
	seenErrs map[Error]bool // the contents of errs, as a set
	warnings Errors
	// anchors holds the expanded size of every anchored node in the file.
	anchors map[*yaml.Node]yamldoc.Size
	// scope holds the names that ${…} can refer to at the current position. It is nil if references are not allowed
	// there.
	scope        *scope
	budget       int        // bytes that expanding references may still produce
	exhaustedAt  *yaml.Node // where the budget ran out; already reported
	globWork     int        // work spent on matching changed paths
	refDepth     int        // number of variables being resolved recursively
	usesPaths    bool       // the file uses when.path
	usesEvent    bool       // see File.WantsEvent
	anyEventWhen *yaml.Node // the job's "when", if it has a branch but no event

	filters pathFilters // of the job that is being planned
	// matchedOwnChange is true once a path filter of that job or of its steps has matched a change of the commit itself.
	matchedOwnChange bool

	dir       string          // see Source.Dir
	pipeline  string          // the pipeline of dir that is being outlined
	scheduled map[string]bool // see File.scheduledJobs

	subscriptions activity.Subscriptions // that the conditions read so far ask for
	needed        map[string]bool        // see File.neededJobs
	pipelineAsks  bool                   // the top-level "when" of the job's pipeline in dir asks for the activity

	restored map[*yaml.Node]bool // commands whose leading "!" was restored
	lintWork int                 // work spent on comparing patterns with each other
	parsed   int                 // bytes of shell text parsed for warnings

	warnedGroups map[*yaml.Node]bool // the names of concurrency groups that have a warning
}

// withScope calls read with sc as the current scope.
func (r *reader) withScope(sc *scope, read func()) {
	before := r.scope
	r.scope = sc
	read()
	r.scope = before
}

func (r *reader) errorf(n *yaml.Node, format string, args ...any) {
	if r.tooManyErrors() {
		return
	}
	e := r.files.errorAt(n, fmt.Sprintf(format, args...))
	if r.seenErrs[e] {
		return // top-level settings are read once per job
	}
	if r.seenErrs == nil {
		r.seenErrs = make(map[Error]bool)
	}
	r.seenErrs[e] = true
	r.errs = append(r.errs, e)
}

// ignoreErrors calls read and discards its errors. Exhausting the expansion budget is still an error, because the
// rest of the file then cannot be read.
func (r *reader) ignoreErrors(read func()) {
	errs, seen, exhaustedAt := r.errs, r.seenErrs, r.exhaustedAt
	r.errs, r.seenErrs = nil, nil
	read()
	r.errs, r.seenErrs = errs, seen
	if r.exhaustedAt != exhaustedAt {
		r.errorf(r.exhaustedAt, "%s", expandedTooLarge)
	}
}

func (r *reader) warnf(n *yaml.Node, format string, args ...any) {
	e := r.files.errorAt(n, fmt.Sprintf(format, args...))
	if len(r.warnings) < maxErrors && !slices.Contains(r.warnings, e) {
		r.warnings = append(r.warnings, e)
	}
}

func (r *reader) tooManyErrors() bool { return len(r.errs) >= maxFound }

func (r *reader) report() Errors { return sorted(r.errs) }

// entry is a key and its value in a map. The value is never an alias.
type entry struct {
	key   string
	at    *yaml.Node // the key's position
	value *yaml.Node
}

// resolve follows an alias. An alias never points to another alias.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// describeKind describes the type of n for an error message.
func describeKind(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a map"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Tag == nullTag:
		return "nothing"
	case n.Tag == "!!bool":
		return "a boolean"
	case n.Tag == "!!int" || n.Tag == "!!float":
		return "a number"
	}
	return "a string"
}

// checkTag rejects tags such as !!binary, which would change the meaning of a value.
func (r *reader) checkTag(n *yaml.Node, keyPath string) bool {
	if n.Style&yaml.TaggedStyle != 0 && !slices.Contains(plainTags[n.Kind], n.ShortTag()) {
		fix := "remove it"
		if !strings.HasPrefix(n.Tag, "!!") {
			fix += `, or put the value in quotes if it starts with "!"`
		}
		r.errorf(n, "%s: unsupported YAML tag %s; %s", keyPath, quote(n.Tag), fix)
		return false
	}
	return true
}

// entries returns a map's entries in file order. It expands merge keys (<<) in place and omits keys that start with
// "x-".
func (r *reader) entries(n *yaml.Node, keyPath string) ([]entry, bool) {
	n = resolve(n)
	if n.Kind != yaml.MappingNode {
		r.errorf(n, "%s: expected a map, found %s%s", keyPath, describeKind(n), mapHint(n, keyPath))
		return nil, false
	}
	if !r.checkTag(n, keyPath) {
		return nil, false
	}
	all := r.merged(n, keyPath)
	return slices.DeleteFunc(all, func(e entry) bool { return strings.HasPrefix(e.key, "x-") }), true
}

// fields returns the entries of a map whose keys are valid in the section, and reports the others as errors.
func (r *reader) fields(n *yaml.Node, keyPath string, sec *section) ([]entry, bool) {
	all, ok := r.entries(n, keyPath)
	known := all[:0]
	for _, e := range all {
		if sec.has(e.key) {
			known = append(known, e)
		} else {
			r.unknownKey(e, sec)
		}
	}
	return known, ok
}

// merged returns a map's entries with merge keys expanded. The map's own keys take precedence over merged ones, and
// earlier merged maps over later ones.
func (r *reader) merged(n *yaml.Node, keyPath string) []entry {
	keyLines := make(map[string]int, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := resolve(n.Content[i])
		if key.Kind != yaml.ScalarNode || key.Tag == nullTag {
			r.errorf(n.Content[i], "%s: a key must be a string, found %s", keyPath, describeKind(key))
			continue
		}
		if line, duplicate := keyLines[key.Value]; duplicate {
			r.errorf(n.Content[i], "%s: duplicate key %s, first defined on line %d", keyPath, quote(key.Value), line)
			continue
		}
		_, keyLines[key.Value] = r.files.locate(n.Content[i])
	}
	var all []entry
	seen := make(map[string]bool, len(keyLines))
	for i := 0; i+1 < len(n.Content); i += 2 {
		at, value := n.Content[i], resolve(n.Content[i+1])
		key := resolve(at)
		if key.Kind != yaml.ScalarNode || key.Tag == nullTag {
			continue
		}
		if key.Tag == mergeTag {
			for _, e := range r.mergeValue(value, keyPath) {
				if _, overridden := keyLines[e.key]; !overridden && !seen[e.key] {
					seen[e.key] = true
					all = append(all, e)
				}
			}
			continue
		}
		if !seen[key.Value] {
			seen[key.Value] = true
			all = append(all, entry{key.Value, at, value})
		}
	}
	return all
}

// mergeValue returns the entries of the value of a << key, which is a map or a list of maps. The recursion ends
// because the expanded document is at most yamldoc.MaxDepth deep.
func (r *reader) mergeValue(n *yaml.Node, keyPath string) []entry {
	sources := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		sources = n.Content
	}
	var all []entry
	for _, source := range sources {
		source = resolve(source)
		if source.Kind != yaml.MappingNode {
			r.errorf(source, "%s: expected a map or a list of maps after <<, found %s", keyPath, describeKind(source))
			continue
		}
		all = append(all, r.merged(source, keyPath)...)
	}
	return all
}

// plainWord matches a string that needs no quotes in a YAML list.
var plainWord = lazyregexp.New(`^[A-Za-z][A-Za-z0-9_.-]{0,62}$`)

// listHint suggests how to rewrite n as a list, or returns "".
func listHint(n *yaml.Node, keyPath string) string {
	switch {
	case n.Kind == yaml.MappingNode && (keyPath == "steps" || keyPath == "services"):
		return `; write "- name: x" instead of "x:"`
	case n.Kind == yaml.ScalarNode && n.Tag != nullTag && plainWord.MatchString(n.Value) &&
		slices.Contains([]string{"needs", "secrets", "dependencies"}, keyPath):
		return "; write [" + n.Value + "]"
	}
	return ""
}

// mapHint suggests how to rewrite n as a map, or returns "".
func mapHint(n *yaml.Node, keyPath string) string {
	if keyPath == "step" && n.Kind == yaml.ScalarNode && n.Tag != nullTag {
		return "; write {command: …}"
	}
	return ""
}

// items returns the elements of a list, with aliases resolved.
func (r *reader) items(n *yaml.Node, keyPath string) ([]*yaml.Node, bool) {
	n = resolve(n)
	if n.Kind != yaml.SequenceNode {
		r.errorf(n, "%s: expected a list, found %s%s", keyPath, describeKind(n), listHint(n, keyPath))
		return nil, false
	}
	if !r.checkTag(n, keyPath) {
		return nil, false
	}
	items := make([]*yaml.Node, len(n.Content))
	for i, item := range n.Content {
		items[i] = resolve(item)
	}
	return items, true
}

// scalar returns a scalar's text with references expanded. YAML's type conversions do not apply: 1.10 stays "1.10"
// and yes stays "yes". It returns false without an error if the value of a reference is not known yet.
func (r *reader) scalar(n *yaml.Node, keyPath, expected string) (string, bool) {
	s, ok := r.rawScalar(n, keyPath, expected)
	if !ok {
		return "", false
	}
	r.warnUnexpanded(r.scope, nil, resolve(n), keyPath)
	return r.expand(resolve(n), keyPath, s)
}

// rawScalar returns a scalar's text without expanding references.
func (r *reader) rawScalar(n *yaml.Node, keyPath, expected string) (string, bool) {
	n = resolve(n)
	if n.Kind != yaml.ScalarNode || n.Tag == nullTag {
		r.errorf(n, "%s: expected %s, found %s", keyPath, expected, describeKind(n))
		return "", false
	}
	if !r.checkTag(n, keyPath) {
		return "", false
	}
	if strings.ContainsRune(n.Value, 0) {
		r.errorf(n, "%s: a NUL character is not allowed", keyPath)
		return "", false
	}
	return n.Value, true
}

// line reads a non-blank, single-line string of at most limit bytes.
func (r *reader) line(n *yaml.Node, keyPath string, limit int) (string, bool) {
	s, ok := r.scalar(n, keyPath, "a string")
	return s, ok && r.oneLine(n, keyPath, s, limit)
}

// oneLine checks that s, the value of n, is a non-blank single line of at most limit bytes.
func (r *reader) oneLine(n *yaml.Node, keyPath, s string, limit int) bool {
	n = resolve(n)
	switch {
	case strings.TrimSpace(s) == "":
		r.errorf(n, "%s: must not be empty", keyPath)
	case len(s) > limit:
		r.errorf(n, "%s: the value is longer than %d bytes", keyPath, limit)
	case strings.ContainsFunc(s, isControl):
		r.errorf(n, "%s: %s contains a line break or a control character", keyPath, quote(s))
	default:
		return true
	}
	return false
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == nullTag }
