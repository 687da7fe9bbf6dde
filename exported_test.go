package narwhal

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite "+exportedList)

const (
	exportedList  = "exported.txt"
	updateCommand = "go test . -run TestExportedNames -update"

	exportRule = `A released name can never be removed. Export a new one only if it is part of api/client, a JSON type,
a narwhal.yml key, or an fsm command or state. If two importable packages must share anything else, put its type
in an internal package and export one field or function.`
)

// TestExportedNames checks that exported.txt lists exactly the names that another module can use.
func TestExportedNames(t *testing.T) {
	packages := make(map[string][]*ast.File)
	sources(t, func(dir, file string, f *ast.File, _ *token.FileSet) {
		if !isTest(file) && f.Name.Name != "main" && !slices.Contains(strings.Split(dir, "/"), "internal") {
			packages[dir] = append(packages[dir], f)
		}
	})
	var names []string
	for dir, files := range packages {
		for _, name := range exportedNames(files) {
			names = append(names, dir+"."+name)
		}
	}
	slices.Sort(names)
	if *update {
		if err := os.WriteFile(exportedList, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(exportedList)
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Fields(string(text))
	if added := without(names, listed); len(added) > 0 {
		t.Errorf("exported, but not in %s:\n\t%s\n%s\nUnexport each other name, then run: %s",
			exportedList, strings.Join(added, "\n\t"), exportRule, updateCommand)
	}
	if gone := without(listed, names); len(gone) > 0 {
		t.Errorf("in %s, but no longer exported:\n\t%s\nRestore each name that a release has, then run: %s",
			exportedList, strings.Join(gone, "\n\t"), updateCommand)
	}
	if !t.Failed() && !slices.Equal(listed, names) {
		t.Errorf("%s is not sorted, or repeats a name; run: %s", exportedList, updateCommand)
	}
}

// without returns the names that are not in others.
func without(names, others []string) []string {
	sorted := slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// declarations has the top-level declarations of one package.
type declarations struct {
	names   []string
	types   map[string]*ast.TypeSpec
	methods map[string][]string // by receiver type
}

// exportedNames returns a package's exported names in sorted order, with fields and methods as "Type.Member".
func exportedNames(files []*ast.File) (names []string) {
	d := declarations{types: make(map[string]*ast.TypeSpec), methods: make(map[string][]string)}
	for _, f := range files {
		ast.Inspect(f, d.add)
	}
	for _, name := range d.names {
		if !token.IsExported(name) {
			continue
		}
		names = append(names, name)
		for _, member := range d.members(name) {
			names = append(names, name+"."+member)
		}
	}
	slices.Sort(names)
	return slices.Compact(names) // files for different platforms declare the same names
}

// add records a declaration. It reports whether n can contain top-level declarations.
func (d *declarations) add(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.File, *ast.GenDecl:
		return true
	case *ast.ValueSpec:
		for _, name := range n.Names {
			d.names = append(d.names, name.Name)
		}
	case *ast.TypeSpec:
		d.names = append(d.names, n.Name.Name)
		d.types[n.Name.Name] = n
	case *ast.FuncDecl:
		if n.Recv == nil {
			d.names = append(d.names, n.Name.Name)
		} else if n.Name.IsExported() {
			receiver := typeName(n.Recv.List[0].Type)
			d.methods[receiver] = append(d.methods[receiver], n.Name.Name)
		}
	}
	return false
}

// members returns the exported fields and methods of a type of this package.
func (d *declarations) members(name string) []string {
	spec := d.types[name]
	if spec == nil {
		return nil
	}
	return slices.Concat(d.methods[name], d.fields(spec.Type))
}

// fields returns the exported members that a type expression declares. It includes those of an unexported type that
// is embedded or aliased, because that type has no entries of its own.
func (d *declarations) fields(expr ast.Expr) (names []string) {
	var list []*ast.Field
	switch expr := expr.(type) {
	case *ast.StructType:
		list = expr.Fields.List
	case *ast.InterfaceType:
		list = expr.Methods.List
	default:
		if name := typeName(expr); !token.IsExported(name) {
			return d.members(name)
		}
	}
	for _, field := range list {
		if embedded := typeName(field.Type); field.Names == nil && token.IsExported(embedded) {
			names = append(names, embedded)
		} else if field.Names == nil {
			names = append(names, d.members(embedded)...)
		}
		for _, name := range field.Names {
			if !name.IsExported() {
				continue
			}
			names = append(names, name.Name)
			if nested, ok := field.Type.(*ast.StructType); ok {
				for _, member := range d.fields(nested) {
					names = append(names, name.Name+"."+member)
				}
			}
		}
	}
	return names
}

// typeName returns the name of a type without its package, pointer and type arguments, or "" for a type literal.
func typeName(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.Ident:
		return expr.Name
	case *ast.SelectorExpr:
		return expr.Sel.Name
	case *ast.StarExpr:
		return typeName(expr.X)
	case *ast.IndexExpr:
		return typeName(expr.X)
	case *ast.IndexListExpr:
		return typeName(expr.X)
	}
	return ""
}

func TestEveryKindOfExportIsFound(t *testing.T) {
	const source = `package p
const Max, min = 1, 0
var ErrFull error
func New() { type Local struct{ Field int } }
type Reader interface { io.Closer; Read(); reset() }
type Queue[T any] struct { *list; sync.Mutex; Head, tail T }
func (*Queue[T]) Push() {}
func (*Queue[T]) grow() {}
type list struct{ Size struct{ Bytes int } }
func (list) Len() {}
type Old = list
type Renamed = Reader
type hidden struct{ Field int }
func (hidden) Method() {}`
	f, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Fields(`ErrFull Max New Old Old.Len Old.Size Old.Size.Bytes Queue Queue.Head Queue.Len Queue.Mutex
		Queue.Push Queue.Size Queue.Size.Bytes Reader Reader.Closer Reader.Read Renamed`)
	if got := exportedNames([]*ast.File{f}); !slices.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}
