//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/joblog"
)

func TestPrinterAlignsWideJobNames(t *testing.T) {
	var out strings.Builder
	p := &printer{out: terminal.Stream{Writer: &out}, tags: make(map[string]*tag)}
	p.log = terminal.NewLog(p.out)
	names := []string{"テスト", "🚀", "lint"}
	p.SetJobs(names)
	for _, name := range names {
		p.Line(name, 1, joblog.Line{Step: 1, Text: "ok"})
	}
	if want := "テスト | ok\n🚀     | ok\nlint   | ok\n"; out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}
