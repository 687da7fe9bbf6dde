package commands

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/internal/job/addmask"
	"github.com/codepr/narwhal/joblog/mask"
)

// maskedLog is a Log that masks its input, as a job log does.
type maskedLog struct {
	Log
	mask *mask.Stream
	text []byte
}

func (l *maskedLog) Write(p []byte) { l.text = l.mask.Append(l.text, p) }
func (l *maskedLog) Flush()         {}
func (l *maskedLog) Close()         { l.text = l.mask.Close(l.text) }

// testJob is a job with the mask of its log.
type testJob struct {
	Job
	mask      mask.Set
	masksOnly bool
}

func newJob(t *testing.T, files map[string]string) *testJob {
	j := new(testJob)
	j.Workspace = t.TempDir()
	j.AddMask = (&addmask.List{Mask: &j.mask, Out: j.Workspace}).Add

	for name, text := range files {
		if err := os.WriteFile(filepath.Join(j.Workspace, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return j
}

// feed writes output in chunks of the given size, and returns the log.
func feed(j *testJob, output string, size int) (string, Effects) {
	log := &maskedLog{mask: j.mask.Stream()}
	s := j.Stream(log, false)
	if j.masksOnly {
		s = MaskStream(log, j.AddMask)
	}

	for ; output != ""; output = output[min(size, len(output)):] {
		s.Write([]byte(output[:min(size, len(output))]))
	}
	s.Close()
	return string(log.text), s.Effects()
}

func TestCommandsDoNotDependOnChunks(t *testing.T) {
	files := map[string]string{
		"a.go": "",
		"one.json": "\ufeff" + `{"problemMatcher": [{"owner": "one", "pattern": [
			{"regexp": "^(?!skip)(\\S+):(\\d+): (.*)", "file": 1, "line": 2, "message": 3}]}]}`,
		"loop.json": `{"problemMatcher": [{"owner": "loop", "severity": "warning", "pattern": [
			{"regexp": "^in (.*)", "file": 1}, {"regexp": "^  (\\d+) (.*)", "line": 1, "message": 2, "loop": true}]}]}`,
	}
	for name, c := range map[string]struct {
		output, log string
		effects     Effects
	}{
		"plain":             {output: "a\n\n :b\n# c\n+d\n+\n::e\n::other::f\n  ", log: "a\n\n :b\n# c\n+d\n+\n::e\n::other::f\n  "},
		"mask":              {output: "x\n  ::add-mask::hunter2\r\nis hunter2\n", log: "x\nis ***\n"},
		"mask of two lines": {output: "::add-mask::first%0Asecond\nsecond first\n", log: "*** ***\n"},
		"unescaped mask":    {output: "::add-mask::pass%25word\npass%25word pass%word", log: "*** ***"},
		"traced mask":       {output: "++ echo ::add-mask::hunter2\n::add-mask::hunter2\n", log: "++ echo ::add-mask::***\n"},
		"older syntax":      {output: "##[add-mask]hun%3Bter\n##[error title=a,b]hun;ter\n", log: "::error title=a%2Cb::***\n"},
		"mask after an unfinished line": {output: "wait...\r::add-mask::hunter2\nis hunter2\n: ::add-mask::a\nx ::add-mask::last1",
			log: "wait...\r::add-mask::***\nis ***\n: ::add-mask::***\nx ::add-mask::***"},
		"debug": {output: "::debug::hidden\n::echo::on\n"},
		"values": {output: "::set-output name=a::1%0A2\n::save-state name=b::3",
			effects: Effects{Outputs: []Variable{{"a", "1\n2"}}, State: []Variable{{"b", "3"}}}},
		"stopped": {output: "::stop-commands::t\n::set-output name=a::1\n::t::\n::set-output name=b::2\n",
			log: "::stop-commands::t\n::set-output name=a::1\n::t::\n", effects: Effects{Outputs: []Variable{{"b", "2"}}}},
		"matcher": {output: "::add-matcher::one.json\n\x1b[31ma.go:3: bad\nskip:1: x\nb.go:1: gone\n::remove-matcher owner=ONE::\na.go:4: y\n",
			log: "\x1b[31ma.go:3: bad\n::error file=a.go,line=3::bad\nskip:1: x\nb.go:1: gone\n::error::gone\na.go:4: y\n"},
		"loop": {output: "##[add-matcher]loop.json\nin a.go\n  1 x\n  2 y\nend\n  3 z\n",
			log: "in a.go\n  1 x\n::warning file=a.go,line=1::x\n  2 y\n::warning file=a.go,line=2::y\nend\n  3 z\n"},
	} {
		for _, size := range []int{1, 2, 3, 7, 1000} {
			log, effects := feed(newJob(t, files), c.output, size)
			if log != c.log || !reflect.DeepEqual(effects, c.effects) {
				t.Errorf("%s, in chunks of %d: got %q, %v; want %q, %v", name, size, log, effects, c.log, c.effects)
			}
		}
	}
}

func TestFailedCommandsFailTheStepAndHideTheirData(t *testing.T) {
	files := map[string]string{"null.json": `{"problemMatcher": [null]}`, "bad.json": `{"problemMatcher": [{"owner": "a",
		"pattern": [{"regexp": "(", "message": 0}]}]}`}
	for _, output := range []string{
		"::set-env name=A::hunter2", "::add-path::hunter2", "::set-output::hunter2", "::add-matcher::missing.json",
		"::add-matcher::null.json", "::add-matcher::bad.json", "::add-matcher::",
		"::add-mask::" + strings.Repeat("hunter2", addmask.MaxSize/6), "::set-output name=a::" + strings.Repeat("hunter2", maxCommand/6),
	} {
		log, effects := feed(newJob(t, files), output+"\nnext\n", 4096)
		if effects.Err == nil || strings.Contains(log, "hunter2") || !strings.HasSuffix(log, "\nnext\n") {
			t.Errorf("%.40s: error %v, log %.200q", output, effects.Err, log)
		}
	}
}

func TestMatchersReportALimitedNumberOfProblems(t *testing.T) {
	j := newJob(t, map[string]string{"m.json": `{"problemMatcher": [{"owner": "a", "pattern": [{"regexp": "x", "message": 0}]}]}`})
	log, _ := feed(j, "::add-matcher::m.json\n"+strings.Repeat("x\n", 100), 4096)
	if n := strings.Count(log, "::error::"); n != maxProblems {
		t.Errorf("got %d annotations", n)
	}
}

func TestMaskStreamChangesOnlyMasks(t *testing.T) {
	other := rapid.SliceOf(rapid.SampledFrom([]string{
		"text\n", "\n", "a: b\n", "std::vector\n", "+ traced\n", ":\n", "::set-output name=a::1\n", "::set-env name=A::1\n",
		"::debug::shown\n", "##[error]old\n", "::error file=/a::b\n", "::add-matcher::missing\n",
	}))
	commands := rapid.SampledFrom([][2]string{ // with their text in the log
		{"::add-mask::", ""}, {" ::ADD-MASK::", ""}, {"##[add-mask]", ""},
		{"#5 0.2 ::add-mask::", "#5 0.2 ::add-mask::***\n"}, {":: wait::add-mask::", ":: wait::add-mask::***\n"},
	})

	rapid.Check(t, func(rt *rapid.T) {
		before := strings.Join(other.Draw(rt, "before"), "")
		after := strings.Join(other.Draw(rt, "after"), "")
		command := commands.Draw(rt, "command")
		value := rapid.StringMatching(`[Q-Z]{8,20}`).Draw(rt, "value")

		j := newJob(t, nil)
		j.masksOnly = true
		log, effects := feed(j, before+command[0]+value+"\n"+after+value, rapid.IntRange(1, 100).Draw(rt, "chunk"))
		if want := before + command[1] + after + "***"; log != want || !reflect.DeepEqual(effects, Effects{}) {
			rt.Errorf("got %q, %v; want %q", log, effects, want)
		}
	})
}

func TestMaskStreamShowsUnfinishedLines(t *testing.T) {
	for start, shown := range map[string]bool{
		":: Proceed? ": true, "::gro": true, "##[section": true, "::add-": false, " ::Add-Mask::x": false, "##[add-mask]x": false,
	} {
		j := newJob(t, nil)
		log := &maskedLog{mask: j.mask.Stream()}
		MaskStream(log, j.AddMask).Write([]byte(start))

		if (string(log.text) == start) != shown {
			t.Errorf("after %q, the log has %q", start, log.text)
		}
	}
}

func TestMaskStreamResumesCommands(t *testing.T) {
	const stopped = "::stop-commands::off\n::add-mask::quoted\n::off::\n"
	for size := 1; size <= len(stopped); size++ {
		j := newJob(t, nil)
		j.masksOnly = true

		if log, _ := feed(j, stopped+"::add-mask::hunter2\nhunter2\n", size); log != stopped+"***\n" {
			t.Errorf("in chunks of %d: %q", size, log)
		}
	}
}
