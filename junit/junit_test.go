package junit_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/junit"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files")

// TestTools parses a sample report in the dialect of each supported tool.
func TestTools(t *testing.T) {
	names, err := filepath.Glob("testdata/*.xml")
	if err != nil || len(names) < 12 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, in := range []io.Reader{strings.NewReader(string(data)), iotest.OneByteReader(strings.NewReader(string(data)))} {
			var r junit.Reports
			r.Add(filepath.Base(name), in)
			text, err := json.MarshalIndent(r.Report(), "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			if got != "" && got != string(text)+"\n" {
				t.Errorf("%s: the result differs when read byte by byte:\n%s", name, text)
			}
			got = string(text) + "\n"
		}
		golden := strings.TrimSuffix(name, ".xml") + ".json"
		if *rewrite {
			if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(golden)
		if err != nil || got != string(want) {
			t.Errorf("%s (%v): got\n%s", name, err, got)
		}
	}
}

func parse(t *testing.T, report string) fsm.TestReport {
	t.Helper()
	r, err := junit.Parse(strings.NewReader(report))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func suite(cases string) string { return `<testsuite name="s">` + cases + `</testsuite>` }

func TestTimes(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1.5": 1500 * time.Millisecond, "1,234.5": 1234500 * time.Millisecond, "1,234": 1234 * time.Second, "0,123": 123 * time.Millisecond,
		"12,5": 12500 * time.Millisecond, "9,234,567.0": 1000 * time.Hour, "": 0, "-1": 0, "NaN": 0, "Inf": 1000 * time.Hour, "1e-3": time.Millisecond,
		" 2 ": 2 * time.Second, "3s": 3 * time.Second, "soon": 0, "1e999": 0,
	} {
		if got := parse(t, suite(`<testcase name="a" time="`+text+`"/>`)).Time; got != want {
			t.Errorf("time %q = %v, want %v", text, got, want)
		}
	}
}

func TestReportLimits(t *testing.T) {
	var b strings.Builder
	text := strings.Repeat("ü", fsm.MaxFailureText)
	for i := range 200 {
		fmt.Fprintf(&b, `<testcase name="%d %s" time="%d"><failure message="x">%s</failure></testcase>`, i, strings.Repeat("n", 1000), i%100, text)
		fmt.Fprintf(&b, `<testcase name="f%d" time="0.1"><flakyFailure>%s</flakyFailure></testcase>`, i, text)
	}
	r := parse(t, suite(b.String()))
	if r.Failed != 200 || r.Passed != 200 || len(r.Failures) < 30 || len(r.Failures) > fsm.MaxFailures {
		t.Errorf("%d failed, %d passed; %d are listed", r.Failed, r.Passed, len(r.Failures))
	}
	whole, texts := 0, 0
	for i, c := range r.Failures {
		texts += len(c.Text)
		if len(c.Text) >= fsm.MaxFailureText-8 && whole == i {
			whole++
		}
		if len(c.Text) > fsm.MaxFailureText || !strings.HasSuffix(c.Text, "…") || !utf8.ValidString(c.Text) || len(c.Name) > 256 {
			t.Errorf("%.20s has %d bytes of text", c.Name, len(c.Text))
		}
	}
	if whole != fsm.MaxReportTexts/fsm.MaxFailureText || texts > fsm.MaxReportTexts+3*fsm.MaxFailures {
		t.Errorf("%d texts are complete; all texts total %d bytes", whole, texts)
	}
	if len(r.Broken) != 1 || !strings.Contains(r.Broken[0], "truncated; a report keeps 16 KiB") {
		t.Errorf("Broken = %q, want one truncation notice", r.Broken)
	}
	checkSize(t, r)
	// With short names, there is also room for the flaky and the slowest tests.
	r = parse(t, suite(strings.ReplaceAll(b.String(), strings.Repeat("n", 1000), "")))
	if len(r.Failures) != fsm.MaxFailures || len(r.Flaky) != fsm.MaxFlaky || len(r.Slowest) != fsm.MaxSlowest {
		t.Errorf("listed %d failures, %d flaky and %d slowest tests, want the maximum of each", len(r.Failures), len(r.Flaky), len(r.Slowest))
	}
	for i, c := range r.Slowest {
		if c.Text != "" || i > 0 && c.Time > r.Slowest[i-1].Time || c.Time < 95*time.Second {
			t.Errorf("slowest %d: %v %.20s", i, c.Time, c.Text)
		}
	}
	checkSize(t, r)
	// The size limit also holds with many unreadable reports.
	var sum junit.Reports
	for i := range 50 {
		sum.Add(fmt.Sprint(i, strings.Repeat("n", 1000)), strings.NewReader(`<`+strings.Repeat("x", 1000)+`>`))
		sum.Add("tests", strings.NewReader(suite(b.String())))
	}
	checkSize(t, *sum.Report())
}

// checkSize checks that r fits in the replicated state, and that Size is close to its size in the Raft log.
func checkSize(t *testing.T, r fsm.TestReport) {
	t.Helper()
	data, err := fsm.EncodeCommand(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Outcome: fsm.Outcome{Tests: &r}}})
	if err != nil || r.Size() > fsm.MaxReport || len(data) > r.Size()+1000 {
		t.Errorf("Size() = %d, encoded size %d, error %v", r.Size(), len(data), err)
	}
}

// repeat is a reader that yields text n times, or forever if n is negative.
type repeat struct {
	text string
	n    int
	at   string
}

func (r *repeat) Read(p []byte) (int, error) {
	if r.at == "" {
		if r.n == 0 {
			return 0, io.EOF
		}
		r.n--
		r.at = r.text
	}
	n := copy(p, r.at)
	r.at = r.at[n:]
	return n, nil
}

// endless returns a reader that repeats text forever, in chunks of about 4 KiB.
func endless(text string) io.Reader {
	return &repeat{text: strings.Repeat(text, 1+4096/len(text)), n: -1}
}

func TestHostileReports(t *testing.T) {
	laughs := `<!DOCTYPE x [<!ENTITY a "ha"><!ENTITY b "&a;&a;&a;&a;&a;&a;&a;&a;"><!ENTITY c "&b;&b;&b;&b;&b;&b;"><!ENTITY f SYSTEM "file:///etc/passwd">]>`
	r := parse(t, laughs+suite(`<testcase name="&c;"><failure message="&f;">&c;&c;</failure></testcase>`))
	if r.Failures[0].Name != "&c;" || r.Failures[0].Text != "&f;\n&c;&c;" {
		t.Errorf("entities were expanded: %+v", r.Failures)
	}
	for name, c := range map[string]struct {
		in   io.Reader
		want string
	}{
		"endless text":               {io.MultiReader(strings.NewReader(`<testsuite><testcase name="a"><failure>`), endless("abc ")), "larger than 33554432 bytes"},
		"endless name":               {io.MultiReader(strings.NewReader(`<testsuite><testcase name="`), endless("x")), "tag is larger than 1048576"},
		"endless attributes":         {io.MultiReader(strings.NewReader(`<testsuite><testcase `), endless(`a=">" `)), "tag is larger than"},
		"endless tests":              {io.MultiReader(strings.NewReader(`<testsuite>`), endless(`<testcase name="a"/>`)), "more than 100000 tests"},
		"endless suites":             {endless(`<testsuite>`), "deep"},
		"deep unknown elements":      {io.MultiReader(strings.NewReader(`<testsuite>`), endless(`<x>`)), "deep"},
		"deep elements in a failure": {io.MultiReader(strings.NewReader(`<testsuite><testcase name="a"><failure>`), endless(`<x>`)), "deep"},
		"empty":                      {strings.NewReader(""), "empty"},
		"HTML page":                  {strings.NewReader("<!DOCTYPE html><html><testsuite/></html>"), "root element is <html>"},
		"text":                       {strings.NewReader("ok  \tpkg\t0.1s"), "empty"},
		"UTF-16":                     {strings.NewReader("<\x00?\x00"), "UTF-16"},
		"unknown encoding":           {strings.NewReader(`<?xml version="1.0" encoding="EBCDIC"?><testsuite/>`), `"EBCDIC"`},
		"truncated":                  {strings.NewReader(`<testsuite><testcase name="a"/><testcase name="b">`), "unexpected EOF"},
		"truncated in a tag":         {strings.NewReader(`<testsuite><testcase name="a"/><testca`), "unexpected EOF"},
	} {
		if _, err := junit.Parse(c.in); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: want an error with %q, got %v", name, c.want, err)
		}
	}
}

// The decoder allocates many times the size of a tag, so the limit on tags must bound its memory.
func TestMemory(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := junit.Parse(io.MultiReader(strings.NewReader(`<testsuite><testcase `), endless(`a="b" `)))
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 128<<20 {
		t.Errorf("allocated %d bytes for an endless tag; error %v", allocated, err)
	}
}

func TestReports(t *testing.T) {
	var r junit.Reports
	if r.Report() != nil {
		t.Error("Report() is not nil before any report was added")
	}
	r.Add("a.xml", strings.NewReader(suite(`<testcase name="ok" time="2"/><testcase name="no"><failure>f</failure></testcase>`)))
	r.Add("b.xml", strings.NewReader(`<testsuite name="s"><testcase name="ok" time="3"/><testcase name="half"/><testcase name="br`))
	r.Add("c\n.xml", strings.NewReader("<html/>"))
	for i := range 30 {
		r.Broken(fmt.Sprintf("d%d.xml", i), os.ErrPermission)
	}
	sum := r.Report()
	if sum.Passed != 3 || sum.Failed != 1 || sum.Time != 5*time.Second || sum.Slowest[0].Time != 3*time.Second {
		t.Errorf("%+v", sum)
	}
	if len(sum.Broken) != 21 || sum.Broken[0] != "b.xml: the report ends unexpectedly after 2 tests" || !strings.HasPrefix(sum.Broken[1], "c .xml: not a JUnit report") ||
		sum.Broken[20] != "and 12 more" {
		t.Errorf("%q", sum.Broken)
	}
	if again := r.Report(); len(again.Broken) != 21 {
		t.Errorf("second call of Report: Broken = %q", again.Broken)
	}
}

// TestSecretsAreMasked checks every text field of the summary, including texts that are truncated in the middle of a
// secret.
func TestSecretsAreMasked(t *testing.T) {
	const token, word = "hunter2&co<secret>", "a-plain-word"
	xmlToken := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(token)
	key := strings.Repeat("abcdefghijklmnopqrstuv0123456789", 100)
	long := strings.Repeat("x", fsm.MaxFailureText-100)
	r := junit.Reports{Secrets: mask.New([]string{token, word, key, "-----BEGIN\nline one\nline two"})}
	for name, report := range map[string]string{
		"a.xml": suite(`<testcase classname="c ` + xmlToken + `" name="n ` + xmlToken + `" time="2"><failure message="m ` + xmlToken + `">t ` + xmlToken + `</failure></testcase>`),
		"b.xml": `<testsuite name="s ` + xmlToken + `"><testcase name="one&#10;-----BEGIN&#10;line one&#10;line two"><error type="` + xmlToken + `"/></testcase>` +
			`<testcase name="f" time="1"><flakyFailure><![CDATA[` + token[:9] + `]]>` + strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(token[9:]) + `</flakyFailure></testcase>` +
			`<failure>` + xmlToken + `</failure></testsuite>`,
		"c.xml":               suite(`<testcase name="` + long[:240] + key + `"><failure message="` + long + key + `"/></testcase>`),
		"d.xml":               suite(`<testcase name="d"><failure>` + key + key + key + `</failure></testcase><testcase name="e"><failure>` + long + long + long[:180] + key + `</failure></testcase>`),
		"e.xml":               `<` + key + `>`,
		"f.xml":               `<?xml version="1.0" encoding="` + word + `"?><testsuite/>`,
		"g " + token + ".xml": `<html/>`,
	} {
		r.Add(name, strings.NewReader(report))
	}
	r.Broken("archive", errors.New("no file "+token))
	sum := r.Report()
	data, err := json.MarshalIndent(sum, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	for _, shown := range []string{"hunter2", "secret>", "secret\\u003e", key[:32], "line one", "line two", word} {
		if strings.Contains(string(data), shown) {
			t.Errorf("the summary leaks %q", shown)
		}
	}
	for _, want := range []string{`"c ***"`, `"n ***"`, `"m ***\nt ***"`, `"one ***"`, "root element is", "g ***.xml"} {
		if !strings.Contains(string(data), want) {
			t.Errorf("the summary does not contain %s", want)
		}
	}
	if t.Failed() {
		t.Logf("%s", data)
	}
}

func TestFlaky(t *testing.T) {
	fail := func(names string) (out string) {
		for n := range strings.FieldsSeq(names) {
			out += `<testcase name="` + n + `"><failure/></testcase>`
		}
		return out
	}
	pass := func(names string) string { return strings.ReplaceAll(fail(names), "<failure/>", "") }
	skip := func(names string) string { return strings.ReplaceAll(fail(names), "failure", "skipped") }
	many, long := "", strings.Repeat("n", 300)
	for i := range fsm.MaxFailures {
		many += fmt.Sprint(" m", i)
	}
	for name, c := range map[string]struct{ a, b, want string }{
		"failed, then passed":           {fail("x") + pass("y"), pass("x y"), "x"},
		"passed, then failed":           {pass("x y"), fail("x") + pass("y"), "x"},
		"different failures":            {fail("x") + pass("y"), fail("y") + pass("x"), "x y"},
		"failed both times":             {fail("x y"), fail("x") + pass("y"), "y"},
		"skipped in the other run":      {fail("x") + pass("y"), skip("x") + pass("y"), ""},
		"not run in the other run":      {fail("x") + pass("y"), pass("y"), ""},
		"absent from the other run":     {fail("x"), pass("y z"), ""},
		"only failures were rerun":      {fail("x y") + pass("v w"), pass("x") + fail("y"), "x"},
		"more failures than are listed": {fail("x") + pass("y"+many), pass("x") + fail("y"+many), "x y" + strings.TrimSuffix(many, " m49")},
		"two tests with the same name":  {fail("x"), pass("x") + fail("x"), ""},
		"truncated names":               {fail(long + "1"), pass(long + "2"), ""},
		"tests without a name":          {`<testcase><failure/></testcase>`, `<testcase/>`, ""},
		"truncated names in one run":    {fail(long+"1") + pass(long+"2"), "", ""},
		"different suites":              {`<testcase classname="a" name="x"><failure/></testcase>`, `<testcase classname="b" name="x"/>`, ""},
		"rerun within one report":       {fail("x") + pass("x"), fail("x") + pass("x"), "x"},
		"both passed":                   {pass("x"), pass("x"), ""},
	} {
		got := ""
		for _, f := range junit.Flaky(parse(t, suite(c.a)), parse(t, suite(c.b))) {
			got += " " + f.Name
		}
		if strings.TrimSpace(got) != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestFlakyOfManyTests checks the limit on recorded passes. A test whose pass was not recorded must not be reported
// as flaky.
func TestFlakyOfManyTests(t *testing.T) {
	all := func(n int, verdict string) string {
		var out strings.Builder
		for i := range n {
			fmt.Fprintf(&out, `<testcase name="test %d">%s</testcase>`, i, verdict)
		}
		return out.String()
	}
	few, many := parse(t, suite(all(fsm.MaxPasses, ""))), parse(t, suite(all(20*fsm.MaxPasses, "")))
	checkSize(t, few)
	checkSize(t, many)
	if len(many.Passes) != 4*fsm.MaxPasses || many.Passed != 20*fsm.MaxPasses {
		t.Errorf("recorded %d of %d passes", len(many.Passes)/4, many.Passed)
	}
	failed := parse(t, suite(all(20*fsm.MaxPasses, "<failure/>")))
	if got := len(junit.Flaky(failed, few)); got != fsm.MaxFailures {
		t.Errorf("got %d flaky tests with all passes recorded, want MaxFailures", got)
	}
	if got := len(junit.Flaky(failed, many)); got == fsm.MaxFailures {
		t.Errorf("got %d flaky tests, want fewer with only a twentieth of the passes recorded", got)
	}
	never := parse(t, suite(strings.ReplaceAll(all(200, "<failure/>"), "test", "never")))
	if got := junit.Flaky(never, many); len(got) > 0 {
		t.Errorf("tests that did not run are reported as flaky: %+v", got)
	}
}

func FuzzParse(f *testing.F) {
	names, _ := filepath.Glob("testdata/*.xml")
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := junit.Parse(strings.NewReader(string(data)))
		again, err2 := junit.Parse(iotest.HalfReader(strings.NewReader(string(data))))
		one, _ := json.Marshal(r)
		two, _ := json.Marshal(again)
		if string(one) != string(two) || (err == nil) != (err2 == nil) {
			t.Errorf("two reads differ: %s (%v) and %s (%v)", one, err, two, err2)
		}
		if r.Failed < len(r.Failures) || r.Passed < 0 || r.Time < 0 {
			t.Errorf("%+v", r)
		}
		for _, c := range slices.Concat(r.Failures, r.Slowest, r.Flaky) {
			if !utf8.ValidString(c.Suite+c.Name+c.Text) || len(c.Text) > fsm.MaxFailureText || c.Name == "" {
				t.Errorf("%+v", c)
			}
		}
	})
}
