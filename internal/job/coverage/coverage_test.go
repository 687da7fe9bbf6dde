package coverage

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// samples returns a report in each format. Each covers 3 of 5 lines.
func samples(t testing.TB) map[string]string {
	all := make(map[string]string)
	for _, name := range []string{"cobertura.xml", "lcov.info", "go.cov", "jacoco.xml"} {
		data, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(data)
	}
	return all
}

func wantSum(t *testing.T, covered, total int, reports ...string) {
	t.Helper()
	var r Reports
	for _, report := range reports {
		if err := r.Add("report", strings.NewReader(report)); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.Sum(); got.Covered != covered || got.Total != total {
		t.Errorf("got %+v, want %d of %d", got, covered, total)
	}
}

func TestSavedFormsGiveTheSameResult(t *testing.T) {
	for name, text := range samples(t) {
		utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		for form, saved := range map[string]string{
			"plain": text, "BOM": "\ufeff" + text, "UTF-16": utf16,
			"CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "CR": strings.ReplaceAll(text, "\n", "\r"),
			"blank lines":         "\n" + strings.ReplaceAll(text, "\n", " \n\n"),
			"no final line break": strings.TrimSpace(text),
			"joined":              text + "\ufeff" + text,
			"many repetitions":    strings.Repeat(text, 2000),
		} {
			t.Run(name+"/"+form, func(t *testing.T) { wantSum(t, 3, 5, saved) })
		}
	}
}

func lcov(file string, counts ...int) string {
	text := "SF:" + file + "\n"
	for i, count := range counts {
		text += fmt.Sprintf("DA:%d,%d\n", i+1, count)
	}
	return text + "end_of_record"
}

func cobertura(source, file string, counts ...int) string {
	text := `<coverage><sources><source>` + source + `</source></sources><class filename="` + file + `"><lines>`
	for i, count := range counts {
		text += fmt.Sprintf(`<line number="%d" hits="%d"/>`, i+1, count)
	}
	return text + "</lines></class></coverage>"
}

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct {
		reports        []string
		covered, total int
	}{
		"shards":                    {[]string{lcov("a.js", 1, 0, 0), lcov("./a.js", 0, 1, 0)}, 2, 3},
		"joined without a break":    {[]string{lcov("a.js", 1, 0) + lcov("b.js", 0, 0)}, 1, 4},
		"one name in two packages":  {[]string{lcov("src/index.ts", 1, 0), lcov("src/index.ts", 0, 1, 0)}, 2, 5},
		"a header in two programs":  {[]string{lcov("/narwhal/src/a.h", 1, 0), lcov("/narwhal/src/a.h", 0, 1, 0)}, 2, 3},
		"two workspaces":            {[]string{lcov("/data/attempts/7.1-1/src/src/a.c", 1, 0), lcov("/src/data/attempts/7.2-1/src/src/a.c", 0, 1)}, 2, 2},
		"outside the workspace":     {[]string{lcov("/app/web/src/index.ts", 1, 1), lcov("/app/cli/src/index.ts", 0, 0)}, 2, 4},
		"a container and a process": {[]string{lcov("/narwhal/src/a.c", 1, 0), lcov("/attempts/7.2-1/src/a.c", 0, 1)}, 2, 2},
		"two source directories":    {[]string{cobertura("/w/src/a", "x.py", 1), cobertura("/w/src/b", "x.py", 0)}, 1, 2},
		"one source directory":      {[]string{cobertura("/attempts/7.1-1/src", "src/x.py", 1, 0), cobertura("/attempts/7.2-1/src/src", "x.py", 0, 1)}, 2, 2},
		"the root as the source":    {[]string{cobertura("/", "attempts/7.1-1/src/x.cs", 1, 0), cobertura("/", "attempts/7.2-1/src/x.cs", 0, 1)}, 2, 2},
		"one file in two formats":   {[]string{cobertura("/narwhal/src", "src/a.c", 1, 0), lcov("/narwhal/src/src/a.c", 0, 0)}, 1, 2},
		"one result in two formats": {[]string{cobertura("/narwhal/src", "src/a.js", 1, 0), lcov("src/a.js", 1, 0)}, 1, 2},
		"Go packages":               {[]string{"mode: set\nm/a.go:1.1,2.2 4 0\n", "mode: count\nm/a.go:1.1,2.2 4 7\nm/a.go:2.2,3.1 1 0\n"}, 4, 5},
		"a converted Go profile":    {[]string{cobertura("/narwhal/src", "a.go", 1, 1), "mode: set\nm/a.go:1.1,2.2 4 1\n", lcov("a.go", 1)}, 4, 4},
		"another Go module":         {[]string{"mode: set\nm/a.go:7.1,8.2 4 1\n", lcov("a.go", 1, 0)}, 5, 6},
		"no code":                   {[]string{"mode: set\n", "TN:\n", "<coverage/>"}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) { wantSum(t, c.covered, c.total, c.reports...) })
	}
}

func TestBadReports(t *testing.T) {
	all := samples(t)
	for report, want := range map[string]string{
		" \n":                                "the report is empty",
		`{"total": 3}`:                       "unknown format",
		"<report><line nr='1'/>":             `"nr" and "ci"`,
		"<html/>":                            "the root element is <html>",
		"<coverage><project/>":               "Clover",
		all["cobertura.xml"][:600]:           "ends unexpectedly",
		all["lcov.info"][:48]:                "ends unexpectedly",
		all["go.cov"][:40]:                   "example.com/lamp/wick.go:3.",
		"<coverage>\n<line number='x'/>":     "line 2: <line> needs numbers",
		"SF:a\nDA:1\n":                       `line 2: expected "DA:LINE,COUNT"`,
		"TN:\nDA:1,1\n":                      `line 2: "DA:" must follow "SF:"`,
		"SF:a\nDA:1,1\nSF:b\n":               "line 3: the previous file",
		"mode: set\na:1.1,2.2 99999999999 1": "too many statements",
		strings.Repeat("x", maxLine+1):       "line 1 is longer than",
	} {
		if err := new(Reports).Add("report", strings.NewReader(report)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", report, err, want)
		}
	}
}

func FuzzAdd(f *testing.F) {
	for _, text := range samples(f) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, report string) {
		var r Reports
		_ = r.Add("report", strings.NewReader(report)) // most inputs are invalid
		if sum := r.Sum(); sum.Covered < 0 || sum.Covered > sum.Total {
			t.Errorf("impossible result %+v", sum)
		}
	})
}

// BenchmarkAdd reads a report of 100,000 lines in each format.
func BenchmarkAdd(b *testing.B) {
	var lcovs, classes, blocks strings.Builder
	counts := make([]int, 100)
	for i := range 1000 {
		lcovs.WriteString(lcov(fmt.Sprint(i), counts...) + "\n")
		classes.WriteString(cobertura("", fmt.Sprint(i), counts...))
		for line := range counts {
			fmt.Fprintf(&blocks, "example.com/m/%d.go:%d.1,%d.9 1 0\n", i, line, line)
		}
	}
	for name, report := range map[string]string{"lcov": lcovs.String(), "cobertura": classes.String(), "go": "mode: set\n" + blocks.String()} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := new(Reports).Add("report", strings.NewReader(report)); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
