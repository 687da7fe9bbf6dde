package reportfinder

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/archive"
)

// prelude defines "report FILE", whose content depends on the name, and "commit DIRECTORY [OPTION]".
const prelude = `report() { mkdir -p "$(dirname "$1")"; printf '<testsuite name="%s"/>' "$1" >"$1"; }
commit() { git init -q $2 "$1"; git -C "$1" add .; git -C "$1" -c user.name=a -c user.email=a@example.org commit -qm a; }
`

func reportText(name string) string { return fmt.Sprintf("<testsuite name=%q/>", name) }

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", prelude+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// start returns a finder for a workspace that a script has prepared.
func start(t *testing.T, script string) *Finder {
	t.Helper()
	dir := t.TempDir()
	shell(t, dir, "mkdir src; cd src\n"+script)
	nextFileTime()

	f := New(filepath.Join(dir, "src"), dir)
	t.Cleanup(f.Close)
	return f
}

func expectReports(t *testing.T, f *Finder, want string) []Report {
	t.Helper()
	reports, complete, err := f.Find(t.Context())

	var names []string
	for _, r := range reports {
		names = append(names, r.Name)
	}
	if got := strings.Join(names, " "); got != want || !complete || err != nil {
		t.Errorf("found %q, want %q; complete: %v, error: %v", got, want, complete, err)
	}
	return reports
}

func TestFindInWorkspace(t *testing.T) {
	for name, c := range map[string]struct{ before, restore, job, want string }{
		"any name": {job: "report a/b/c.xml; report results; echo '<project/>' >junit.xml", want: "a/b/c.xml results"},
		"coverage": {job: `printf 'mode: set\na.go:1.1,2.2 1 1\n' >a; printf 'SF:a.js\nDA:1,1\n' >b
			echo '<coverage><packages>' >c; echo '<report><package>' >d`, want: "a b c d"},
		"copy":              {job: "report a.xml; cp a.xml b.xml", want: "a.xml"},
		"order of writing":  {job: "report junit.xml; sleep 0.05; report junit-rerun.xml", want: "junit.xml junit-rerun.xml"},
		"dependency":        {job: "report node_modules/a/a.xml; report mod/a@v1.0.0/a.xml"},
		"old":               {before: "report a.xml", job: "chmod 600 a.xml; mv a.xml b.xml"},
		"copy of old":       {before: "report a.xml", job: "cp a.xml b.xml"},
		"overwritten":       {before: "report d/a.xml; commit .", job: "echo >>d/a.xml", want: "d/a.xml"},
		"touched fixture":   {before: "report a.xml; commit .", job: "touch a.xml"},
		"copied fixture":    {before: "report testdata/a; commit .", job: "cp testdata/a b.xml"},
		"SHA-256":           {before: "report a.xml; commit . --object-format=sha256", job: "touch a.xml"},
		"index version 4":   {before: "report a.xml; commit .; git update-index --index-version 4", job: "touch a.xml"},
		"later clone":       {before: "report ../r/a.xml; commit ../r", job: "git clone -q ../r; report r/b", want: "r/b"},
		"separate git dir":  {before: "report ../r/a.xml; commit ../r", job: "git clone -q --separate-git-dir g ../r"},
		"restored":          {restore: "report a.xml", job: "chmod 600 a.xml; report b.xml", want: "b.xml"},
		"restored, ahead":   {restore: "report a.xml; touch -d '1 hour' a.xml", job: "chmod 600 a.xml"},
		"restored, written": {restore: "report a.xml", job: "report a.xml", want: "a.xml"},
		"links":             {job: "report ../out/a.xml; ln -s ../out/a.xml a.xml; ln -s ../out dir; ln -s . loop"},
		"linked workspace":  {job: "report ../out/a.xml; cd ..; rmdir src; ln -s out src"},
		"FIFOs":             {job: "mkdir .git; mkfifo a.xml .git/index; report b.xml", want: "b.xml"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, c.before)

			done := f.Restoring()
			shell(t, f.workspace, c.restore)
			done()

			shell(t, f.workspace, c.job)
			expectReports(t, f, c.want)
		})
	}
}

func TestFindInArtifacts(t *testing.T) {
	f := start(t, "report testdata/fixture; commit .; report cached.xml")
	transfer := func(observe func(archive.Entry, io.Reader) io.Reader, names ...string) {
		for _, name := range names {
			text := reportText(name)
			entry := archive.Entry{Path: "artifact/" + filepath.Base(name), Size: int64(len(text))}
			if err := iotest.TestReader(observe(entry, strings.NewReader(text)), []byte(text)); err != nil {
				t.Error(err)
			}
		}
	}

	transfer(f.Downloading, "other-job.xml")
	shell(t, f.workspace, "report other-job.xml; report own.xml")
	transfer(f.Uploading, "testdata/fixture", "cached.xml", "other-job.xml", "own.xml", "outside.xml")
	transfer(f.Downloading, "own.xml")

	var packed, contents strings.Builder
	err := Pack(t.Context(), &packed, expectReports(t, f, "own.xml artifact/outside.xml"))
	err = errors.Join(err, archive.Each(t.Context(), strings.NewReader(packed.String()), Limits,
		func(_ archive.Entry, r io.Reader) error { _, err := io.Copy(&contents, r); return err }))
	if err != nil || contents.String() != reportText("own.xml")+reportText("outside.xml") {
		t.Errorf("packed %q: %v", contents.String(), err)
	}
}

func TestUploadKeepsItsError(t *testing.T) {
	f := start(t, "")

	content := f.Uploading(archive.Entry{Path: "a/b.xml", Size: 100}, iotest.TimeoutReader(strings.NewReader("<testsuite>")))
	if _, err := io.ReadAll(content); !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("error: %v", err)
	}
	expectReports(t, f, "")
}

func TestReportAmongManyFiles(t *testing.T) {
	f := start(t, "")
	shell(t, f.workspace, fmt.Sprintf("mkdir a; seq -f a/%%g.xml %d | xargs touch; report z/z/junit.xml", maxLikelyMisses+1))

	if reports, complete, err := f.Find(t.Context()); len(reports) != 1 || complete || err != nil {
		t.Errorf("found %v; complete: %v, error: %v", reports, complete, err)
	}
}

func TestOverwrittenReportAmongManyDirectories(t *testing.T) {
	f := start(t, fmt.Sprintf("seq %d | xargs mkdir; report target/surefire-reports/a.xml", maxOldLeaves))
	shell(t, f.workspace, "report target/surefire-reports/a.xml")
	expectReports(t, f, "target/surefire-reports/a.xml")
}

// BenchmarkFind searches 100,000 files in 5,000 directories, and packs the one report. Every twentieth file is XML.
// Either all files are committed, or the job has written them.
func BenchmarkFind(b *testing.B) {
	dir := b.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			b.Fatal(err)
		}
	}

	empty := fileTime()
	for i := range 100_000 {
		extension := ".java"
		if i%20 == 0 {
			extension = ".xml"
		}
		write(fmt.Sprintf("module%d/package%d/File%d%s", i/1000, i/20, i, extension), strings.Repeat("<item/>\n", 100))
	}
	if out, err := exec.Command("sh", "-c", `cd "$0" && git init -q && git add .`, dir).CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	checkedOut := nextFileTime()
	write("module7/build/junit.xml", reportText("a"))

	for name, start := range map[string]int64{"committed": checkedOut, "written": empty} {
		b.Run(name, func(b *testing.B) {
			before := cpuTime(b)
			for b.Loop() {
				f := New(dir, dir)
				f.history.start = start

				reports, _, err := f.Find(b.Context())
				if err = errors.Join(err, Pack(b.Context(), io.Discard, reports)); err != nil || len(reports) != 1 {
					b.Fatalf("found %v: %v", reports, err)
				}
				f.Close()
			}
			b.ReportMetric((cpuTime(b)-before).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func TestLargeReportDiscardsNoOther(t *testing.T) {
	f := start(t, "")
	shell(t, f.workspace, "report a.xml; truncate -s 257M a.xml; report b.xml")

	kept, omitted := WithinLimits(expectReports(t, f, "a.xml b.xml"))
	if err := Pack(t.Context(), io.Discard, kept); err != nil || len(kept) != 1 || len(omitted) != 1 {
		t.Errorf("kept %d reports and omitted %d; error: %v", len(kept), len(omitted), err)
	}
}
