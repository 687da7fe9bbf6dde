package pipeline

import (
	"bytes"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Expand returns the pipeline as a YAML file without includes, templates, aliases and comments. That file has the same
// plan. For a directory of pipelines, Expand returns one YAML document for each.
func (f *File) Expand() ([]byte, error) {
	l := loader{reader: &reader{files: f.files}}
	parts := f.pipelines
	if parts == nil {
		parts = []*File{f}
	}
	var b bytes.Buffer
	for _, part := range parts {
		if f.pipelines != nil {
			file, _ := f.files.locate(part.root)
			b.WriteString(DocumentHeader + file.name + "\n")
		}
		enc := yaml.NewEncoder(&b)
		enc.SetIndent(2)
		if err := enc.Encode(printable(l.rewrite(part.root, nil, nil), false)); err != nil {
			return nil, fmt.Errorf("expand the pipeline: %w", err)
		}
		if err := enc.Close(); err != nil {
			return nil, fmt.Errorf("expand the pipeline: %w", err)
		}
	}
	return b.Bytes(), nil
}

// DocumentHeader precedes the path of each file where several are printed as one text.
const DocumentHeader = "--- # "

// printable returns a copy of a rewritten tree that yaml.v3 encodes without changing a value. inFlow is true inside
// brackets or braces.
func printable(n *yaml.Node, inFlow bool) *yaml.Node {
	out := &yaml.Node{Kind: n.Kind, Tag: n.ShortTag(), Value: n.Value, Style: n.Style &^ (yaml.TaggedStyle | yaml.FoldedStyle)}
	for _, child := range n.Content {
		out.Content = append(out.Content, printable(child, inFlow || n.Style&yaml.FlowStyle != 0))
	}
	multiline := strings.Contains(n.Value, "\n")
	switch {
	case n.Kind != yaml.ScalarNode:
	case isNull(n):
		out.Value, out.Style = "null", 0
	case strings.ContainsFunc(n.Value, func(c rune) bool { return isControl(c) && c != '\n' }),
		multiline && (inFlow || strings.ContainsAny(n.Value[:1], " \n")): // yaml.v3 indents such a block wrongly
		out.Tag, out.Style = "!!str", yaml.DoubleQuotedStyle
	case multiline:
		out.Tag, out.Style = "!!str", yaml.LiteralStyle
	case n.Tag == bangTag || n.Style != 0:
		out.Tag, out.Style = "!!str", out.Style&^yaml.LiteralStyle
	}
	return out
}
