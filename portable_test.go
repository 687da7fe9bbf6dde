package narwhal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestClientIsPortable type-checks the client for macOS and Windows. That takes seconds, whereas compiling the
// dependencies for another platform takes minutes.
func TestClientIsPortable(t *testing.T) {
	needs.Time(t)
	for _, goos := range []string{"darwin", "windows"} {
		t.Run(goos, func(t *testing.T) {
			packages.Visit(loadCommand(t, goos), nil, func(p *packages.Package) {
				if strings.HasPrefix(p.PkgPath, module) && len(p.Errors) > 0 {
					t.Errorf("%v (%d errors in this package)", p.Errors[0], len(p.Errors))
				}
			})
			if t.Failed() {
				t.Log("A file in cmd/narwhal that is part of a node, or imports one of its packages, " +
					"needs the line //go:build linux.")
			}
		})
	}
}

// loadCommand type-checks cmd/narwhal for an operating system. It skips the function bodies of other modules, so
// only the errors in this module's packages are meaningful.
func loadCommand(t *testing.T, goos string) []*packages.Package {
	root, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	parse := func(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
		f, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
		if err == nil && !strings.HasPrefix(name, root+string(filepath.Separator)) {
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok {
					fn.Body = nil
				}
			}
		}
		return f, err
	}
	loaded, err := packages.Load(&packages.Config{
		Context: t.Context(), ParseFile: parse, BuildFlags: []string{"-buildvcs=false"},
		Env:  append(os.Environ(), "GOOS="+goos, "GOARCH=arm64", "CGO_ENABLED=0"),
		Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedSyntax | packages.NeedTypes,
	}, "./cmd/narwhal")
	if err != nil || len(loaded) != 1 {
		t.Fatalf("loaded %d packages, want 1; error: %v", len(loaded), err)
	}
	return loaded
}
