package narwhal

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestOnePackageComment(t *testing.T) {
	comments := make(map[string][]string)
	sources(t, func(dir, file string, f *ast.File, _ *token.FileSet) {
		if isTest(file) {
			return
		}
		comments[dir] = append(comments[dir], nil...)
		if f.Doc != nil {
			comments[dir] = append(comments[dir], file)
		}
	})
	for _, dir := range slices.Sorted(maps.Keys(comments)) {
		if n := len(comments[dir]); n != 1 {
			t.Errorf("package %s has %d package comments, want 1: %v", dir, n, comments[dir])
		}
	}
}

// impure lists the imports that would give a pure package randomness, I/O or concurrency.
var impure = []string{
	"math/rand", "math/rand/v2", "crypto/rand", "os", "os/exec", "net", "net/http", "sync", "context", "log", "log/slog",
	"path/filepath",
}

func TestPurePackages(t *testing.T) {
	sources(t, func(dir, file string, f *ast.File, fset *token.FileSet) {
		if dir != "fsm" && dir != "pipeline" && dir != "junit" || isTest(file) {
			return
		}
		for _, imp := range f.Imports {
			if path := strings.Trim(imp.Path.Value, `"`); slices.Contains(impure, path) {
				t.Errorf("%s imports %s, but %s must be pure", file, path, dir)
			}
		}
		calls(f, func(pkg, name string, pos token.Pos) {
			if pkg == "time" && slices.Contains([]string{"Now", "Since", "Until", "Sleep", "After", "NewTimer"}, name) {
				t.Errorf("%s: time.%s: %s must be pure; pass the time as an argument", fset.Position(pos), name, dir)
			}
		})
	})
}

func TestNoBareGoroutines(t *testing.T) {
	sources(t, func(_, file string, f *ast.File, fset *token.FileSet) {
		if isTest(file) {
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if g, ok := n.(*ast.GoStmt); ok {
				t.Errorf("%s: bare go statement; use errgroup or WaitGroup.Go, and wait for it", fset.Position(g.Pos()))
			}
			return true
		})
	})
}

// mayUseProcessState reports whether a package may read the environment and create root contexts.
func mayUseProcessState(dir string) bool {
	return strings.HasPrefix(dir, "cmd/") || isTestSupport(dir) || slices.Contains([]string{
		"cmd/narwhal/internal/localrun/dockerconfig", // reads the docker command's variables
		"internal/localcluster",                      // cleans up after its caller was canceled
		"internal/node",                              // implements callbacks that have no context
	}, dir)
}

func TestNoInitNoBackground(t *testing.T) {
	sources(t, func(dir, file string, f *ast.File, fset *token.FileSet) {
		if isTest(file) || strings.HasSuffix(file, ".pb.go") { // protoc-gen-go always writes an init function
			return
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
				t.Errorf("%s: init function; pass dependencies to a constructor instead", fset.Position(fn.Pos()))
			}
		}
		if mayUseProcessState(dir) {
			return
		}
		calls(f, func(pkg, name string, pos token.Pos) {
			switch {
			case pkg == "context" && (name == "Background" || name == "TODO"):
				t.Errorf("%s: context.%s outside cmd and tests; use the caller's context", fset.Position(pos), name)
			case pkg == "os" && (name == "Getenv" || name == "LookupEnv"):
				t.Errorf("%s: os.%s outside cmd; pass the value in a Config", fset.Position(pos), name)
			}
		})
	})
}

// TestNoRegexpsAtStart keeps the start of the binary short. Every command and every job pays for it.
func TestNoRegexpsAtStart(t *testing.T) {
	sources(t, func(dir, file string, f *ast.File, fset *token.FileSet) {
		if isTest(file) || isTestSupport(dir) || file == filepath.FromSlash("inbox/delivery.go") { // exports one
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl, *ast.FuncLit:
				return false
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "regexp" && n.Sel.Name == "MustCompile" {
					t.Errorf("%s: regexp.MustCompile at package level; use lazyregexp.New", fset.Position(n.Pos()))
				}
			}
			return true
		})
	})
}

// mayBuildTransport reports whether a package may build HTTP transports and certificate pools.
func mayBuildTransport(dir string) bool {
	return strings.HasPrefix(dir, "cmd/") || isTestSupport(dir) || slices.Contains([]string{
		"internal/lib/tlstrust",
		"cluster", "internal/peer", // connect nodes, which trust only the cluster's CA
		"api/client", "internal/localcluster", // are clients of a node
	}, dir)
}

// TestOneTransportConstructor checks that no HTTP client of a node can miss the CA bundle.
func TestOneTransportConstructor(t *testing.T) {
	banned := strings.Fields(`http.DefaultClient http.DefaultTransport http.Get http.Head http.Post http.PostForm
		x509.NewCertPool x509.SystemCertPool`)
	sources(t, func(dir, file string, f *ast.File, fset *token.FileSet) {
		if isTest(file) || mayBuildTransport(dir) {
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			found := ""
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if slices.Contains(banned, types.ExprString(n)) {
					found = types.ExprString(n)
				}
			case *ast.CompositeLit:
				found = ownTransport(n.Type, n.Elts)
			case *ast.ValueSpec:
				found = ownTransport(n.Type, nil)
			case *ast.CallExpr:
				if types.ExprString(n.Fun) == "new" {
					found = ownTransport(n.Args[0], nil)
				}
			}
			if found != "" {
				t.Errorf("%s: %s; use a transport from internal/lib/tlstrust", fset.Position(n.Pos()), found)
			}
			return true
		})
	})
}

// ownTransport describes a new value that is a transport or uses the default one. It returns "" for any other value.
func ownTransport(typ ast.Expr, fields []ast.Expr) string {
	if typ == nil {
		return ""
	}
	hasTransport := slices.ContainsFunc(fields, func(e ast.Expr) bool {
		field, ok := e.(*ast.KeyValueExpr)
		return ok && types.ExprString(field.Key) == "Transport"
	})
	switch name := types.ExprString(typ); {
	case name == "http.Transport":
		return "new http.Transport"
	case name == "http.Client" && !hasTransport:
		return "http.Client without a Transport"
	}
	return ""
}

func TestPackageNames(t *testing.T) {
	banned := []string{"util", "utils", "common", "helper", "helpers", "shared", "base", "types", "models", "structs", "manager", "service"}
	sources(t, func(dir, file string, f *ast.File, _ *token.FileSet) {
		if slices.Contains(banned, strings.TrimSuffix(f.Name.Name, "_test")) {
			t.Errorf("%s: package name %s does not describe its contents", file, f.Name.Name)
		}
	})
}

// calls visits every selector of the form pkg.Name in f.
func calls(f *ast.File, visit func(pkg, name string, pos token.Pos)) {
	ast.Inspect(f, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if id, ok := sel.X.(*ast.Ident); ok {
			visit(id.Name, sel.Sel.Name, sel.Pos())
		}
		return true
	})
}

// TestPins checks the versions of the HashiCorp modules. raft 1.8.0 and memberlist 0.7.0 need a go-metrics that
// raft-boltdb and raft-wal do not compile with. Upgrade them together, and run make test-full.
func TestPins(t *testing.T) {
	mod, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, pin := range []string{
		"github.com/hashicorp/raft v1.7.3", "github.com/hashicorp/memberlist v0.6.0", "github.com/hashicorp/go-metrics v0.6.1",
	} {
		if !slices.ContainsFunc(strings.Split(string(mod), "\n"), func(line string) bool {
			line, _, _ = strings.Cut(line, "//")
			return strings.TrimSpace(line) == pin
		}) {
			t.Errorf("go.mod does not require %s", pin)
		}
	}
}

// TestDependenciesAreExplained checks that docs/dependencies.md has a row for each direct requirement.
func TestDependenciesAreExplained(t *testing.T) {
	mod, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile("docs/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	var rows strings.Builder
	for line := range strings.Lines(string(doc)) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			rows.WriteString(cells[1] + "\n")
		}
	}
	for line := range strings.Lines(string(mod)) {
		fields := strings.Fields(line)
		if len(fields) != 2 || !strings.HasPrefix(line, "\t") {
			continue
		}
		name := regexp.MustCompile(`^github\.com/|/v\d+$`).ReplaceAllString(fields[0], "")
		short := strings.TrimPrefix(name, "golang.org/")
		if !strings.Contains(rows.String(), name) && !strings.Contains(rows.String(), short) {
			t.Errorf("docs/dependencies.md has no row for %s", fields[0])
		}
	}
}
