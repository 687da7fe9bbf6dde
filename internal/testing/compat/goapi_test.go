package compat

import (
	"context"
	"errors"
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// increasingConstants may get a higher value. Any other change of an exported constant is a break.
var increasingConstants = []string{modulePath + "/fsm.StateVersion"}

// goAPI has a module's importable packages by import path.
type goAPI map[string]*types.Package

func TestGoAPI(t *testing.T) { forEachRelease(t, guardGoAPI) }

func guardGoAPI(t *testing.T, released *version) {
	old := get(t, released.goAPI)
	released.requireCount(t, "importable packages", len(old.importable()))
	released.reportBreaks(t, compareGoAPI(old, get(t, current.goAPI)),
		"Add the new name, and keep the old one in the package's deprecated.go as an alias or a wrapper.")
}

// loadGoAPI reads the export data of the packages that another module can import.
func loadGoAPI(ctx context.Context, v *version) (goAPI, error) {
	tree, err := v.tree()
	if err != nil {
		return nil, err
	}
	config := &packages.Config{
		Context: ctx, Dir: tree, Env: goEnvironment(), BuildFlags: []string{"-buildvcs=false", buildTags},
		Mode: packages.NeedName,
	}
	listed, err := packages.Load(config, "./...")
	if err != nil {
		return nil, fmt.Errorf("list packages of %s: %w", tree, err)
	}
	var paths []string
	for _, p := range listed {
		if p.Name != "main" && !isInternal(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	config.Mode |= packages.NeedTypes
	loaded, err := packages.Load(config, paths...)
	if err != nil {
		return nil, fmt.Errorf("load packages of %s: %w", tree, err)
	}
	api := goAPI{}
	for _, p := range loaded {
		for _, loadErr := range p.Errors {
			err = errors.Join(err, loadErr)
		}
		api[p.PkgPath] = p.Types
	}
	return api, err
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// importable returns the paths of the packages that export something.
func (api goAPI) importable() (paths []string) {
	for path, p := range api {
		if slices.ContainsFunc(p.Scope().Names(), token.IsExported) {
			paths = append(paths, path)
		}
	}
	return paths
}

func compareGoAPI(old, updated goAPI) (breaks []string) {
	for _, path := range old.importable() {
		name := strings.TrimPrefix(path, modulePath+"/")
		before, after := old[path], updated[path]
		if after == nil {
			breaks = append(breaks, name+": package removed")
			continue
		}
		changes := append(apidiff.Changes(before, after).Changes, movedTypeChanges(before, after)...)
		for _, c := range changes {
			if !c.Compatible && !isAllowedIncrease(before, after, c.Message) && !updated.isRename(path, c.Message) {
				breaks = append(breaks, name+": "+c.Message)
			}
		}
	}
	return breaks
}

func isAllowedIncrease(old, updated *types.Package, message string) bool {
	name, _, ok := strings.Cut(message, ": value changed from ")
	if !ok || !slices.Contains(increasingConstants, old.Path()+"."+name) {
		return false
	}
	value := func(p *types.Package) constant.Value { return p.Scope().Lookup(name).(*types.Const).Val() }
	return constant.Compare(value(updated), token.GTR, value(old))
}

var (
	typeChange = regexp.MustCompile(`: changed from (.+) to (.+)$`)
	identifier = regexp.MustCompile(`\w[\w./-]*`)
)

// isRename reports whether a message of apidiff names two spellings of the same type.
// apidiff follows aliases only within one package. If fsm.Old becomes an alias of fsm.New,
// it reports every use of that type in other packages as changed.
func (api goAPI) isRename(path, message string) bool {
	m := typeChange.FindStringSubmatch(message)
	return m != nil && strings.Contains(message, modulePath) && api.resolve(path, m[1]) == api.resolve(path, m[2])
}

// resolve replaces each type name in a type expression of package path by the full name of its definition.
func (api goAPI) resolve(path, expression string) string {
	return identifier.ReplaceAllStringFunc(expression, func(word string) string {
		pkg, name := api[path], word
		if dot := strings.LastIndex(word, "."); dot >= 0 {
			pkg, name = api[word[:dot]], word[dot+1:]
		}
		if pkg != nil {
			if t, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok {
				return types.TypeString(types.Unalias(t.Type()), nil)
			}
		}
		return word
	})
}

// movedTypeChanges compares the fields and methods of the types that became aliases of types
// in other packages. apidiff does not look inside those.
func movedTypeChanges(old, updated *types.Package) (changes []apidiff.Change) {
	for _, name := range old.Scope().Names() {
		before, after := namedType(old, name), namedType(updated, name)
		if before != nil && after != nil && before.Obj().Pkg() == old && after.Obj().Pkg() != updated {
			changes = append(changes, apidiff.Changes(isolate(name, before), isolate(name, after)).Changes...)
		}
	}
	return changes
}

func namedType(pkg *types.Package, name string) *types.Named {
	t, ok := pkg.Scope().Lookup(name).(*types.TypeName)
	if !ok {
		return nil
	}
	named, _ := types.Unalias(t.Type()).(*types.Named)
	return named
}

// isolate returns a package that contains only a copy of t, with the given name.
func isolate(name string, t *types.Named) *types.Package {
	pkg := types.NewPackage(t.Obj().Pkg().Path(), t.Obj().Pkg().Name())
	typeName := types.NewTypeName(token.NoPos, pkg, name, nil)
	named := types.NewNamed(typeName, t.Underlying(), nil)
	pkg.Scope().Insert(typeName)

	// apidiff takes a method with another receiver for an embedded one, and misses a change to a pointer receiver.
	for method := range t.Methods() {
		old := method.Signature()
		var receiver types.Type = named
		if _, ok := old.Recv().Type().(*types.Pointer); ok {
			receiver = types.NewPointer(named)
		}

		signature := types.NewSignatureType(types.NewVar(token.NoPos, pkg, "", receiver), nil, nil,
			old.Params(), old.Results(), old.Variadic())
		named.AddMethod(types.NewFunc(token.NoPos, pkg, method.Name(), signature))
	}
	return pkg
}
