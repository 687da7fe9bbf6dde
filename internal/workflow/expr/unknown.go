package expr

// This file makes a condition fail if its result depends on a member whose value is not known.

import (
	"errors"
	"fmt"
	"strings"
)

// unknownContext holds the list of unknown members, so that it is encoded with the other contexts. It is not a valid
// name in an expression.
const unknownContext = "(unknown)"

var errUnknown = errors.New("is not known")

// WithUnknown returns contexts in which no condition may read the members at paths, such as "github.event.forced". A
// path that ends in ".*" stands for the missing members of the objects at or below it. reason ends the error message.
func WithUnknown(contexts Value, paths []string, reason string) Value {
	if len(paths) == 0 {
		return contexts
	}

	items := make([]Value, len(paths))
	for i, path := range paths {
		items[i] = Str(path)
	}
	return contexts.With(unknownContext, Map(Field{"paths", List(items...)}, Field{"reason", Str(reason)}))
}

// unknownMembers has the arguments of WithUnknown by object, so that computed keys and filters are checked too. In the
// zero value, everything is known.
type unknownMembers struct {
	reason  string
	named   map[*group][]string // the paths of an object's unknown members
	partial map[*group]string   // the path of each object whose missing members are unknown
}

// conditionEvaluator returns an evaluator that rejects the unknown members.
func (s Scope) conditionEvaluator(t *Template) *evaluator {
	ev := &evaluator{Scope: s}
	list := s.Contexts.Get(unknownContext)
	if list.IsNull() {
		return ev
	}

	u := unknownMembers{reason: list.Get("reason").text, named: map[*group][]string{}, partial: map[*group]string{}}
	refs := t.References()
	for _, path := range list.Get("paths").Items() {
		keys := strings.Split(path.text, ".")
		parent := keys[:len(keys)-1]
		object := s.Contexts.Get(parent...)

		switch {
		case object.isScalar() || !refs.Reads(parent...):
		case keys[len(keys)-1] == "*":
			u.addPartial(object, strings.Join(parent, "."))
		default:
			u.named[object.group] = append(u.named[object.group], path.text)
		}
	}

	ev.unknown = u
	return ev
}

func (u unknownMembers) addPartial(v Value, path string) {
	if v.kind == Array {
		for _, item := range v.Items() {
			u.addPartial(item, path+".*")
		}
	}

	if v.kind == Object {
		u.partial[v.group] = path
		for key, member := range v.Fields() {
			u.addPartial(member, path+"."+key)
		}
	}
}

// checkMember returns an error if v[key] is unknown.
func (u unknownMembers) checkMember(v, key Value) error {
	objects := []Value{v}
	if !v.isScalar() && v.group.filtered {
		objects = v.Items()
	}

	for _, object := range objects {
		for _, path := range u.named[object.group] {
			if strings.HasSuffix(fold(path), "."+fold(key.String())) {
				return u.errorAt(path)
			}
		}

		path, isPartial := u.partial[object.group]
		if _, exists := member(object, key); isPartial && !exists {
			return u.errorAt("the member that it reads from " + path) // a computed key may be a secret
		}
	}
	return nil
}

// checkAll returns an error if v contains a member that WithUnknown has named.
func (u unknownMembers) checkAll(v Value) error {
	if paths := u.named[v.group]; len(paths) > 0 {
		return u.errorAt(paths[0])
	}

	for _, item := range v.Items() {
		if err := u.checkAll(item); err != nil {
			return err
		}
	}
	return nil
}

func (u unknownMembers) errorAt(name string) error {
	return fmt.Errorf("%s %w, because %s", name, errUnknown, u.reason)
}
