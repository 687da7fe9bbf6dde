package pipeline

// This file reads a matrix that comes from outputs, either as a whole or for some of its keys. An output is parsed as
// JSON, never as YAML, and references in it are not expanded.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// outputRefIn returns the reference if n consists of one reference to an output.
func outputRefIn(n *yaml.Node) (ref string, ok bool) {
	if n.Kind != yaml.ScalarNode {
		return "", false
	}
	all, err := splitRefs(strings.TrimSpace(n.Value))
	if err != nil || len(all) != 1 || !all[0].ref {
		return "", false
	}
	return all[0].text, strings.HasPrefix(all[0].text, needsPrefix)
}

// matrixRefs returns the parts of a matrix that are references to outputs.
func (r *reader) matrixRefs(n *yaml.Node) (refs []*yaml.Node) {
	if _, ok := outputRefIn(n); ok {
		return []*yaml.Node{n}
	}
	if n.Kind != yaml.MappingNode {
		return nil
	}
	all, _ := r.entries(n, "matrix")
	for _, e := range all {
		if _, ok := outputRefIn(e.value); ok {
			refs = append(refs, e.value)
		}
	}
	return refs
}

// readMatrix reads a job's matrix. If it comes from outputs, the job has a single instance until they are known.
func (r *reader) readMatrix(decl *jobDecl, n *yaml.Node) {
	if len(r.matrixRefs(n)) == 0 {
		decl.instances = r.matrix(decl.name, n)
		return
	}
	decl.dynamicMatrix = n
	if n.Kind != yaml.MappingNode {
		return
	}
	all, _ := r.entries(n, "matrix")
	for _, e := range all { // check the keys that are already known
		switch _, dynamic := outputRefIn(e.value); {
		case dynamic:
		case e.key == "include" || e.key == "exclude":
			r.combinations(e.value, "matrix."+e.key)
		default:
			r.axis(e)
		}
	}
}

// useMatrixOutputs checks and records the references of a job's matrix.
func (r *reader) useMatrixOutputs(o *outputScope) {
	if !o.hasDynamicMatrix() {
		return
	}
	for _, n := range r.matrixRefs(o.decl.dynamicMatrix) {
		ref, _ := outputRefIn(n)
		if _, _, err := o.lookup(ref); err != nil {
			r.errorf(n, "matrix: %v", err)
		}
	}
}

// dynamicInstances returns the jobs of a matrix that comes from outputs. An empty list or object yields no jobs.
func (r *reader) dynamicInstances(decl *jobDecl, outputs map[string]string) []instance {
	matrix := r.matrixWithOutputs(decl.dynamicMatrix, func(ref string) string { return outputs[decl.qualifyRef(ref)] })
	if len(r.errs) > 0 || isEmptyMatrix(matrix) {
		return nil
	}
	all := r.matrix(decl.name, matrix)
	if n := len(all) * decl.parallel; n > maxJobs {
		r.errorf(matrix, "parallel: too many jobs with the matrix (%d); the limit is %d", n, maxJobs)
		return nil
	}
	return withShards(all, decl.parallel)
}

// matrixWithOutputs returns a copy of a matrix in which the references are replaced by their JSON values.
func (r *reader) matrixWithOutputs(n *yaml.Node, output func(ref string) string) *yaml.Node {
	matrix := nodeAt(n, yaml.MappingNode, "")
	if n.Kind == yaml.MappingNode {
		all, _ := r.entries(n, "matrix")
		for _, e := range all {
			matrix.Content = append(matrix.Content, e.at, r.outputNode(e.value, output))
		}
		return matrix
	}
	value := r.outputNode(n, output)
	if value.Kind != yaml.SequenceNode {
		return value
	}
	matrix.Content = []*yaml.Node{nodeAt(n, yaml.ScalarNode, "include"), value}
	return matrix
}

// isEmptyMatrix reports whether a matrix has no combinations because it has no keys or an empty list.
func isEmptyMatrix(n *yaml.Node) bool {
	if n.Kind != yaml.MappingNode {
		return false
	}
	axes, emptyAxis := 0, false
	for pair := range slices.Chunk(n.Content, 2) {
		key, empty := resolve(pair[0]).Value, pair[1].Kind == yaml.SequenceNode && len(pair[1].Content) == 0
		switch {
		case key == "include" && !empty:
			return false
		case key != "include" && key != "exclude":
			axes, emptyAxis = axes+1, emptyAxis || empty
		}
	}
	return axes == 0 || emptyAxis
}

// outputNode returns the JSON value of the output that n refers to, or n if it is not a reference.
func (r *reader) outputNode(n *yaml.Node, output func(ref string) string) *yaml.Node {
	ref, ok := outputRefIn(n)
	if !ok {
		return n
	}
	if strings.TrimSpace(output(ref)) == "" {
		r.errorf(n, "matrix: ${%s} is empty; write JSON to it, such as [] for no jobs", short(ref))
		return n
	}
	dec := json.NewDecoder(strings.NewReader(output(ref)))
	dec.UseNumber()
	value, err := jsonNode(dec, n, 0)
	if _, after := dec.Token(); err == nil && !errors.Is(after, io.EOF) {
		err = errors.New("unexpected text after the value")
	}
	if err != nil {
		r.errorf(n, "matrix: ${%s} is %s, which is not a JSON matrix: %v", short(ref), quote(output(ref)), err)
		return n
	}
	return value
}

// maxMatrixDepth is the nesting of the values in {"include": [{"key": "value"}]}.
const maxMatrixDepth = 3

// jsonNode converts the next JSON value, and keeps the order of keys. All nodes get the position of at.
func jsonNode(dec *json.Decoder, at *yaml.Node, depth int) (*yaml.Node, error) {
	token, err := dec.Token()
	switch {
	case errors.Is(err, io.EOF):
		return nil, io.ErrUnexpectedEOF
	case err != nil:
		return nil, err
	case token == nil:
		return nodeAt(at, yaml.ScalarNode, ""), nil
	case token != json.Delim('[') && token != json.Delim('{'):
		return nodeAt(at, yaml.ScalarNode, strings.ReplaceAll(fmt.Sprint(token), "${", "$${")), nil
	case depth == maxMatrixDepth:
		return nil, errors.New("a value must be a string, a number or a boolean")
	}
	n := nodeAt(at, yaml.SequenceNode, "")
	if token == json.Delim('{') {
		n = nodeAt(at, yaml.MappingNode, "")
	}
	for dec.More() {
		child, err := jsonNode(dec, at, depth+1)
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	if _, err = dec.Token(); errors.Is(err, io.EOF) { // the closing bracket
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// nodeAt returns a new node with the position of at.
func nodeAt(at *yaml.Node, kind yaml.Kind, value string) *yaml.Node {
	n := *at
	n.Kind, n.Tag, n.Value, n.Style, n.Anchor, n.Content = kind, plainTags[kind][0], value, 0, "", nil
	return &n
}
