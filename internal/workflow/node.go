package workflow

import (
	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// node is a value that matches its shape, with its position. The methods treat nil as a missing value.
type node struct {
	pos     Pos
	key     string // if the node is a member of a mapping
	keyPos  Pos
	data    expr.Value
	members []*node // of a mapping or a list
}

func position(y *yaml.Node) Pos { return Pos{y.Line, y.Column} }

// get returns the node at a path of keys.
func (n *node) get(path ...string) *node {
	if n == nil || len(path) == 0 {
		return n
	}
	for _, member := range n.members {
		if member.key == path[0] {
			return member.get(path[1:]...)
		}
	}
	return nil
}

func (n *node) value() expr.Value {
	if n == nil {
		return expr.Value{}
	}
	return n.data
}

func (n *node) text() string { return n.value().String() }

// fields returns the members of a mapping.
func (n *node) fields() []*node {
	if n.value().Kind() != expr.Object {
		return nil
	}
	return n.members
}

// items returns the items of a list, or a string as the only item.
func (n *node) items() []*node {
	switch n.value().Kind() {
	case expr.Array:
		return n.members
	case expr.String:
		return []*node{n}
	default:
		return nil
	}
}

func (n *node) texts() []string {
	var list []string
	for _, item := range n.items() {
		list = append(list, item.text())
	}
	return list
}

// isLiteral reports whether the node exists and has no expression.
func (n *node) isLiteral() bool { return n != nil && !expr.HasExpression(n.data) }
