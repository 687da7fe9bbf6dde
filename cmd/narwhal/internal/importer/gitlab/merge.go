package gitlab

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// GitLab's own limits.
const (
	maxIncludes = 150
	maxNesting  = 11 // of extends and of !reference
)

const copyDefinition = "copy its definition into the file and import again"

// load parses a file, and merges it over the files that it includes.
func (c *converter) load(file source.File) (*source.Node, error) {
	docs, err := source.Parse(file)
	if err != nil {
		return nil, err
	}
	doc := docs[len(docs)-1]
	if !doc.Is(source.Map) {
		return nil, draft.Problem{Pos: doc.Pos, Cause: "the file is not a map of jobs", Fix: "name a GitLab CI file"}
	}
	if len(docs) > 1 {
		c.Problem(docs[0].Pos, `a header with "spec", or a second YAML document, is not supported`,
			`declare "inputs" and replace each $[[ inputs.NAME ]] with ${inputs.NAME}`)
	}
	var merged *source.Node
	for _, include := range doc.Get("include").Flat() {
		for _, name := range c.includedFiles(include) {
			if slices.Contains(c.included, name) {
				continue
			}
			c.included = append(c.included, name)
			other, err := c.loadIncluded(name)
			if err != nil {
				c.Problem(include.Pos, "cannot include "+draft.Quote(name)+": "+err.Error(),
					"correct the file, and run the import in the root of the repository")
				continue
			}
			merged = merge(merged, other)
		}
	}
	return merge(merged, doc), nil
}

func (c *converter) loadIncluded(name string) (*source.Node, error) {
	if len(c.included) > maxIncludes {
		return nil, errors.New("too many included files")
	}
	file, err := source.Open(c.repo, name)
	if err != nil {
		return nil, err
	}
	return c.load(file)
}

// includedFiles returns the files of the repository that an entry of "include" names.
func (c *converter) includedFiles(n *source.Node) []string {
	local := n
	if n.Is(source.Map) {
		local = n.Get("local")
	}
	if local == nil || strings.Contains(local.Value, "://") {
		what := n.Value
		for _, item := range n.Items[:min(len(n.Items), 1)] {
			what = item.Key + ": " + item.Value
		}
		c.Problem(n.Pos, "the include "+draft.Quote(what)+" is not in the repository",
			"copy the file into the repository, include it with \"local\", and import again")
		return nil
	}
	if n.Is(source.Map) {
		f := c.Fields(n)
		f.Take("local")
		f.Close()
	}
	name := path.Clean(strings.TrimLeft(c.String(local), "/"))
	if !strings.Contains(name, "*") {
		return []string{name}
	}
	// In GitLab, dir/**.yml has all files below dir, and dir/**/*.yml only those in its subdirectories.
	pattern := strings.NewReplacer("**/", "*/**/", "**", "**/*").Replace(name)
	names, err := doublestar.Glob(c.repo, pattern, doublestar.WithFilesOnly(), doublestar.WithNoFollow())
	if err != nil || len(names) == 0 {
		c.Problem(n.Pos, "no file matches the include "+draft.Quote(name),
			"run the import in the root of the repository")
	}
	slices.Sort(names)
	return names
}

// merge returns over, with the keys of base that it lacks. Maps are merged recursively, and lists are replaced.
func merge(base, over *source.Node) *source.Node {
	if !base.Is(source.Map) || !over.Is(source.Map) {
		return over
	}
	out := *over
	out.Items = slices.Clone(base.Items)
	index := make(map[string]int, len(base.Items))
	for i, item := range base.Items {
		index[item.Key] = i
	}
	for _, item := range over.Items {
		if i, ok := index[item.Key]; ok {
			out.Items[i] = merge(out.Items[i], item)
		} else {
			out.Items = append(out.Items, item)
		}
	}
	return &out
}

// extend returns a job merged over the jobs that it extends.
func (c *converter) extend(r source.Reader, n *source.Node, depth int) *source.Node {
	var base *source.Node
	for _, name := range n.Get("extends").List() {
		parent := c.root.Get(r.String(name))
		c.budget -= len(c.root.Items)
		if !parent.Is(source.Map) || depth > maxNesting || c.budget < 0 {
			r.Problem(name.Pos, "cannot extend "+draft.Quote(name.Value)+
				": it is not in the imported files, or extends itself",
				copyDefinition)
			continue
		}
		base = merge(base, c.extend(r, parent, depth+1))
	}
	return merge(base, n)
}

// resolve returns a copy of n in which each !reference is replaced with its target.
func (c *converter) resolve(r source.Reader, n *source.Node, depth int) *source.Node {
	if n == nil {
		return nil
	}
	if c.budget--; c.budget < 0 {
		r.Problem(c.root.Pos, "the file is too large after expanding extends and !reference", "split it")
		return n
	}
	out := *n
	if n.Tag != "!reference" {
		out.Items = nil
		for _, item := range n.Items {
			out.Items = append(out.Items, c.resolve(r, item, depth))
		}
		return &out
	}
	var target *source.Node
	keys := r.Strings(n)
	for i, key := range keys {
		if i == 0 {
			target = c.extend(r, c.root.Get(key), 0)
		} else {
			target = target.Get(key)
		}
	}
	if target == nil || depth > maxNesting {
		r.Problem(n.Pos, "cannot resolve !reference "+draft.Quote(strings.Join(keys, ", "))+
			": it is not in the imported files, or refers to itself", copyDefinition)
		return &source.Node{Pos: n.Pos, Key: n.Key, KeyPos: n.KeyPos}
	}
	out = *c.resolve(r, target, depth+1)
	out.Key, out.KeyPos = n.Key, n.KeyPos
	return &out
}
