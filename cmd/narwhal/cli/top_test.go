package cli

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func TestTopAlignsWideCharacters(t *testing.T) {
	var view topView
	for _, name := range []string{"テスト", "🚀", "lint"} {
		view.Jobs = append(view.Jobs, api.Job{ID: fsm.JobID{Build: 1, Seq: 1}, Name: name, Status: fsm.Queued})
	}
	var out strings.Builder
	r := remote{out: terminal.Stream{Writer: &out, Width: 80}}
	r.draw(view, 0, nil)
	for _, want := range []string{
		"JOB  NAME    STATUS",
		"1.1  テスト  queued",
		"1.1  🚀      queued",
		"1.1  lint    queued",
	} {
		if !strings.Contains(out.String(), "\n"+want) {
			t.Errorf("no line starts with %q:\n%q", want, out.String())
		}
	}
}
