package main

import (
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/codepr/narwhal"

// test is a top-level test that a phase compiles.
type test struct {
	testID
	entry
	file     string // absolute path
	property bool   // its file imports the property-testing library
}

// relative converts an import path to the form of testID.pkg.
func relative(importPath string) string {
	return "./" + strings.TrimPrefix(strings.TrimPrefix(importPath, module), "/")
}

// discover returns the phase's tests in the module at root. It reads the source, so it need not
// link the test binaries.
func (p phase) discover(ctx context.Context, root string, entries map[testID]entry) ([]test, error) {
	cmd := p.goCommand(ctx, "list", "-find", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles", "./...")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var tests []test
	for decoder := json.NewDecoder(strings.NewReader(string(out))); decoder.More(); {
		var listed struct {
			ImportPath, Dir           string
			TestGoFiles, XTestGoFiles []string
		}
		if err := decoder.Decode(&listed); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		pkg := relative(listed.ImportPath)
		for _, name := range slices.Concat(listed.TestGoFiles, listed.XTestGoFiles) {
			found, err := testsInFile(pkg, filepath.Join(listed.Dir, name))
			if err != nil {
				return nil, err
			}
			for _, t := range found {
				t.entry = entries[t.testID]
				t.fullOnly = t.fullOnly || t.noRace && p.race
				if p.covers(t) {
					tests = append(tests, t)
				}
			}
		}
	}
	return tests, nil
}

var testName = regexp.MustCompile(`^(Test|Fuzz)(\P{Ll}|$)`)

// testsInFile returns the tests, fuzz targets and runnable examples of a file.
func testsInFile(pkg, path string) ([]test, error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
	if err != nil {
		return nil, err
	}
	property := slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool {
		return i.Path.Value == `"pgregory.net/rapid"`
	})
	var tests []test
	add := func(name string) {
		tests = append(tests, test{testID: testID{pkg, name}, file: path, property: property})
	}
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if ok && fn.Recv == nil && fn.Name.Name != "TestMain" && testName.MatchString(fn.Name.Name) {
			add(fn.Name.Name)
		}
	}
	for _, example := range doc.Examples(file) {
		if example.Output != "" || example.EmptyOutput {
			add("Example" + example.Name)
		}
	}
	return tests, nil
}
