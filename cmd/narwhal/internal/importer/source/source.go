// Package source reads the YAML files of other CI systems into trees that have positions and no aliases.
//
// Invariants: a tree stays within fixed limits, whatever the aliases in the file. Fields reports every key that a
// converter did not read, so that none is dropped silently.
//
// Start reading at Parse and Fields.
package source

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// Limits of an input file.
const (
	MaxSize     = 1 << 20
	maxNodes    = 200_000
	maxExpanded = 8 << 20
	maxDepth    = 64
)

// File is an input file in UTF-8, with LF line endings.
type File struct {
	Name string
	Data []byte
}

// Read reads and decodes a file.
func Read(name string, r io.Reader) (File, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxSize+1))
	if err != nil {
		return File{}, err
	}
	if len(data) > MaxSize {
		return File{}, fmt.Errorf("%s is larger than 1 MiB; split it", name)
	}
	return File{name, []byte(strings.Join(textfile.Lines(data), "\n"))}, nil
}

// Open reads a file of a repository.
func Open(repo fs.FS, name string) (File, error) {
	f, err := repo.Open(name)
	if err != nil {
		return File{}, err
	}
	defer func() { _ = f.Close() }()
	return Read(name, f)
}

// Parse returns the documents of a file that are not empty. The error is a draft.Problem.
func Parse(f File) ([]*Node, error) {
	decoder := yaml.NewDecoder(bytes.NewReader(f.Data))
	b := builder{file: f.Name}
	var docs []*Node
	for {
		var doc yaml.Node
		err := decode(decoder, &doc)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, syntaxError(f.Name, err)
		}
		root := b.build(doc.Content[0], 0)
		if b.err != nil {
			return nil, b.err
		}
		if !root.IsNull() {
			docs = append(docs, root)
		}
	}
	if len(docs) == 0 {
		return nil, draft.Problem{Pos: draft.Pos{File: f.Name, Line: 1}, Cause: "the file is empty",
			Fix: "name a file that defines a pipeline"}
	}
	return docs, nil
}

// decode converts a panic in the YAML parser into an error.
func decode(decoder *yaml.Decoder, n *yaml.Node) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	return decoder.Decode(n)
}

func syntaxError(file string, err error) error {
	message, line := strings.TrimPrefix(err.Error(), "yaml: "), 1
	if rest, ok := strings.CutPrefix(message, "line "); ok {
		number, after, _ := strings.Cut(rest, ": ")
		if n, err := strconv.Atoi(number); err == nil {
			line, message = n, after
		}
	}
	return draft.Problem{Pos: draft.Pos{File: file, Line: line}, Cause: "invalid YAML: " + message,
		Fix: "check the indentation and quotes here and below, and that the file is UTF-8"}
}

// builder expands aliases and merge keys.
type builder struct {
	file         string
	nodes, bytes int
	err          error
}

func (b *builder) fail(n *yaml.Node, cause, fix string) {
	if b.err == nil {
		b.err = draft.Problem{Pos: draft.Pos{File: b.file, Line: n.Line}, Cause: cause, Fix: fix}
	}
}

func (b *builder) build(n *yaml.Node, depth int) *Node {
	out := &Node{Pos: draft.Pos{File: b.file, Line: n.Line}}
	b.nodes, b.bytes = b.nodes+1, b.bytes+len(n.Value)
	if b.nodes > maxNodes || b.bytes > maxExpanded || depth > maxDepth {
		b.fail(n, "the file is too large or too deeply nested after expanding aliases", "check for recursive aliases")
	}
	if b.err != nil {
		return out
	}
	if !strings.HasPrefix(n.Tag, "!!") {
		out.Tag = n.Tag
	}
	switch n.Kind {
	case yaml.AliasNode:
		out = b.build(n.Alias, depth+1)
		out.Anchored = false
		return out
	case yaml.SequenceNode:
		out.Kind = List
		for _, item := range n.Content {
			out.Items = append(out.Items, b.build(item, depth+1))
		}
	case yaml.MappingNode:
		out.Kind, out.Items = Map, b.entries(n, depth)
	default:
		if n.Tag != "!!null" {
			out.Kind, out.Value = Scalar, n.Value
		}
		out.Quoted = n.Style&^yaml.TaggedStyle != 0
		out.Block = n.Style&yaml.LiteralStyle != 0
	}
	out.Anchored = n.Anchor != "" || slices.ContainsFunc(out.Items, func(item *Node) bool { return item.Anchored })
	return out
}

// entries returns the values of a map. A map's own key overrides a merged one, and the last duplicate wins.
func (b *builder) entries(n *yaml.Node, depth int) []*Node {
	var all []*Node
	index := map[string]int{}
	put := func(value *Node, override bool) {
		if i, ok := index[value.Key]; !ok {
			index[value.Key], all = len(all), append(all, value)
		} else if override {
			all[i] = value
		}
	}
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := b.build(pair[0], depth+1), b.build(pair[1], depth+1)
		if pair[0].Tag != "!!merge" || value.Kind == List && !allMaps(value.Items) || value.Kind == Scalar {
			if key.Kind == List || key.Kind == Map {
				b.fail(pair[0], "a key is a list or a map", "quote text that contains { or [")
			}
			value.Key, value.KeyPos = key.Value, key.Pos
			put(value, true)
			continue
		}
		for _, merged := range value.List() {
			for _, entry := range merged.Items {
				put(entry, false)
			}
		}
	}
	return all
}

func allMaps(nodes []*Node) bool {
	return !slices.ContainsFunc(nodes, func(n *Node) bool { return n.Kind != Map })
}

// Stdin is the name of a file that was read from standard input.
const Stdin = "standard input"

// UsesLFS reports whether the root of a repository has attributes for Git LFS.
func UsesLFS(repo fs.FS) bool {
	attributes, err := Open(repo, ".gitattributes")
	return err == nil && bytes.Contains(attributes.Data, []byte("filter=lfs"))
}
