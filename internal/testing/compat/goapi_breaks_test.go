package compat

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// exampleModule has the source of three packages in dependency order, separated by blank lines.
const exampleModule = `package store
type Blob struct{ Size int }

package fsm
import "` + modulePath + `/store"
const StateVersion = 5
const MaxJobs = 10
var _ store.Blob
type Record struct{ By string }
func (Record) Text() string { return "" }

package api
import "` + modulePath + `/fsm"
type Log struct{ Records []fsm.Record }
func Find(Log, ...fsm.Record) *fsm.Record { return nil }`

func TestGoAPIDetectsBreaks(t *testing.T) {
	t.Parallel()
	const record = "type Record struct{ By string }\nfunc (Record) Text() string { return \"\" }"
	move := func(definition string) []string {
		return []string{record, "type Record = store.Event", "package store", "package store\n" + definition}
	}
	for name, test := range map[string]struct{ edits, want []string }{
		"addition":             {edits: []string{"By string", "By, At string"}},
		"higher state version": {edits: []string{"= 5", "= 6"}},
		"rename with alias": {edits: []string{
			"type Record struct", "type Record = Event\ntype Event struct", "fsm.Record", "fsm.Event",
			"type Log struct", "type Log = Audit\ntype Audit struct",
		}},
		"move with alias": {edits: move(strings.ReplaceAll(record, "Record", "Event"))},
		"move that loses a field and a method": {
			move("type Event struct{}"),
			[]string{"fsm: Record.By: removed", "fsm: Record.Text: removed"},
		},
		"move that makes a receiver a pointer": {
			move(strings.NewReplacer("(Record)", "(*Event)", "Record", "Event").Replace(record)),
			[]string{"fsm: Record.Text: removed"},
		},
		"rename without alias": {[]string{"Find", "Search"}, []string{"api: Find: removed"}},
		"removed field":        {[]string{"By string", "At string"}, []string{"fsm: Record.By: removed"}},
		"removed package":      {[]string{"package api", "package rest"}, []string{"api: package removed"}},
		"lower state version":  {[]string{"= 5", "= 4"}, []string{"fsm: StateVersion: value changed from 5 to 4"}},
		"changed constant":     {[]string{"= 10", "= 11"}, []string{"fsm: MaxJobs: value changed from 10 to 11"}},
		"other type": {
			[]string{"[]fsm.Record", "[]fsm.Event", "var _ store.Blob", "type Event store.Blob"},
			[]string{fmt.Sprintf("api: Log.Records: changed from []%s/fsm.Record to []%[1]s/fsm.Event", modulePath)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			edited := strings.NewReplacer(test.edits...).Replace(exampleModule)
			wantBreaks(t, compareGoAPI(typeCheck(t, exampleModule), typeCheck(t, edited)), test.want...)
		})
	}
}

func typeCheck(t *testing.T, module string) goAPI {
	t.Helper()
	api, files := goAPI{}, token.NewFileSet()
	for source := range strings.SplitSeq(module, "\n\n") {
		file, err := parser.ParseFile(files, "", source, 0)
		must(t, err)
		path := modulePath + "/" + file.Name.Name
		api[path], err = (&types.Config{Importer: api}).Check(path, files, []*ast.File{file}, nil)
		must(t, err)
	}
	return api
}

// Import implements types.Importer.
func (api goAPI) Import(path string) (*types.Package, error) {
	if api[path] == nil {
		return nil, fmt.Errorf("package %s not found", path)
	}
	return api[path], nil
}
