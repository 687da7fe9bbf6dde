package autoscale

// This file reads YAML nodes into Go values, with errors that name the key and its line.

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/pipeline"
)

// lineError gives an error the line of the innermost key that it concerns.
type lineError struct {
	line int
	error
}

func (e *lineError) Unwrap() error { return e.error }

func atLine(n *yaml.Node, err error) error {
	if located := new(*lineError); err == nil || errors.As(err, located) {
		return err
	}
	return &lineError{n.Line, err}
}

// keys holds the function that reads the value of each valid key.
type keys map[string]func(*yaml.Node) error

func readKeys(n *yaml.Node, known keys) error {
	return eachEntry(n, func(key, value *yaml.Node) error {
		if read := known[key.Value]; read != nil {
			return read(value)
		}
		names := slices.Sorted(maps.Keys(known))
		if meant := pipeline.Suggest(key.Value, names); meant != "" {
			return fmt.Errorf("unknown key; did you mean %s?", meant)
		}
		return fmt.Errorf("unknown key; the valid keys are %s", strings.Join(names, ", "))
	})
}

// eachEntry visits the entries of a mapping, and prefixes an error with the entry's key. It skips the entries of a merge
// key that the mapping overrides. An empty value counts as an empty mapping.
func eachEntry(n *yaml.Node, visit func(key, value *yaml.Node) error) error {
	return eachNewEntry(n, make(map[string]*yaml.Node), visit)
}

func eachNewEntry(n *yaml.Node, seenIn map[string]*yaml.Node, visit func(key, value *yaml.Node) error) error {
	if n = resolve(n); n.Kind != yaml.MappingNode && n.Tag != "!!null" {
		return atLine(n, errors.New(`want entries of the form "key: value"`))
	}
	var merged *yaml.Node
	for entry := range slices.Chunk(n.Content, 2) {
		key, value := resolve(entry[0]), entry[1]
		var err error
		switch first := seenIn[key.Value]; {
		case first == n:
			err = errors.New("this key occurs twice")
		case key.Tag == "!!merge":
			seenIn[key.Value], merged = n, value
		case first == nil:
			seenIn[key.Value] = n
			err = visit(key, value)
		}
		if err != nil {
			return fmt.Errorf("%.60s: %w", key.Value, atLine(key, err))
		}
	}
	if merged == nil {
		return nil
	}
	return eachNewEntry(merged, seenIn, visit)
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func textOf(n *yaml.Node) (string, error) {
	switch n = resolve(n); {
	case n.Kind != yaml.ScalarNode:
		return "", errors.New("want a single value")
	case n.Tag == "!!null" || strings.TrimSpace(n.Value) == "":
		return "", errors.New("the value is missing")
	}
	return n.Value, nil
}

func scalar[T any](target *T, parse func(string) (T, error)) func(*yaml.Node) error {
	return func(n *yaml.Node) error {
		text, err := textOf(n)
		if err == nil {
			*target, err = parse(text)
		}
		return err
	}
}

// list reads a list of texts, or a single text.
func list[T ~string](target *[]T) func(*yaml.Node) error {
	return func(n *yaml.Node) error {
		items := []*yaml.Node{n}
		if n = resolve(n); n.Kind == yaml.SequenceNode {
			items = n.Content
		}
		if len(items) == 0 { // for repos, it would mean all
			return errors.New("the list is empty; add an entry, or remove the key")
		}
		for _, item := range items {
			text, err := textOf(item)
			if err != nil {
				return atLine(item, err)
			}
			*target = append(*target, T(text))
		}
		return nil
	}
}
