package script_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/script"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// shells returns the shells to test with. -short omits busybox, which few hosts have.
func shells(t *testing.T) [][]string {
	usual := [][]string{{"dash", "-e"}, {"bash", "-e"}}
	if testing.Short() {
		return usual
	}

	needs.Packages(t, "busybox")
	return append(usual, []string{"busybox", "sh", "-e"})
}

// run returns the script's output with "<command>" at each marker, and its exit code. It scans byte by byte.
func run(t *testing.T, shell []string, entries ...string) (string, int) {
	t.Helper()
	s := script.New(entries)
	cmd := exec.CommandContext(t.Context(), shell[0], slices.Concat(shell[1:], []string{"-c"}, s.Args("sh"))...)
	cmd.Dir = t.TempDir()
	raw, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	var out strings.Builder
	scanner := s.Scanner(func(p []byte) { out.Write(p) }, func(command string) { out.WriteString("<" + command + ">") })
	for i := range raw {
		scanner.Write(raw[i : i+1])
	}
	scanner.Close()
	return out.String(), cmd.ProcessState.ExitCode()
}

func TestScript(t *testing.T) {
	for name, c := range map[string]struct {
		entries []string
		want    string
		code    int
	}{
		"and list":          {[]string{"false && echo b", "echo c"}, "", 1},
		"negation":          {[]string{"! true", "echo c"}, "", 1},
		"exit code":         {[]string{":", "(exit 7) && :", "echo c"}, "<(exit 7) && :>", 7},
		"handled failure":   {[]string{"false || true", "echo c"}, "<echo c>c\n", 0},
		"errexit off":       {[]string{"set +e", "(exit 3)", "rc=$?", "echo $rc"}, "<(exit 3)><rc=$?><echo $rc>3\n", 0},
		"errexit off, last": {[]string{"set +e", "false", "(exit 3)"}, "<false><(exit 3)>", 3},
		"errexit on again":  {[]string{"set +e; false", "set -e", "false && :", ":"}, "<set -e><false && :>", 1},
		"export all":        {[]string{"set -a", "! env | grep ^_narwhal"}, "<! env | grep ^_narwhal>", 0},
		"state":             {[]string{"cd /; export A=1; f() { echo $A$#$PWD; }", "f"}, "<f>10/\n", 0},
		"several lines":     {[]string{"echo a\nfalse && :\n", "echo c"}, "a\n", 1},
		"trailing comment":  {[]string{"false && : # it's \\", "echo c"}, "", 1},
		"only a comment":    {[]string{"# one", "false && :", "# two"}, "<false && :>", 1},
		"background":        {[]string{"(exit 3) &", "wait $! && :", "echo c"}, "<wait $! && :>", 3},
		"semicolon":         {[]string{"false && :;", "echo c"}, "", 1},
		"here-document":     {[]string{"cat <<E && false && :\nit's\nE", "echo c"}, "it's\n", 1},
		"split document":    {[]string{"cat <<'E'", "a", "", "E", "echo c"}, "a\n\n<echo c>c\n", 0},
		"split if":          {[]string{"if true; then", "echo a", "fi", "false && :", ":"}, "a\n<false && :>", 1},
		"split case":        {[]string{"case a in", "a) echo a;;", "esac", ":"}, "a\n<:>", 0},
		"split function":    {[]string{"f()", "{", "echo a", "}", "f"}, "<f>a\n", 0},
		"split list":        {[]string{"false ||", "echo a |", "cat", ":"}, "a\n<:>", 0},
		"continuation":      {[]string{"echo a \\", "b", ":"}, "a b\n<:>", 0},
		"split quote":       {[]string{"echo 'a", "b'", ":"}, "a\nb\n<:>", 0},
		"redirected output": {[]string{"exec >log 2>&1 8>lock", "echo a", "test $(cat log) = a"}, "<echo a><test $(cat log) = a>", 0},
		"exit trap":         {[]string{"trap 'echo $? >&2' EXIT", "false && :", ":"}, "<false && :>1\n", 1},
		"unset variables":   {[]string{"set -u", "echo a"}, "<echo a>a\n", 0},
		"tracing":           {[]string{"set -x", "true"}, "<true>+ true\n", 0},
		"marker byte":       {[]string{`printf '\036'`, `printf 'a\036'`}, "\x1e" + `<printf 'a\036'>` + "a\x1e", 0},
	} {
		for _, shell := range shells(t) {
			if got, code := run(t, shell, c.entries...); got != c.want || code != c.code {
				t.Errorf("%s, %s: got %q and exit code %d, want %q and %d", name, shell[0], got, code, c.want, c.code)
			}
		}
	}
}

func TestShellWithoutErrexitChecksEveryEntry(t *testing.T) {
	for _, shell := range shells(t) {
		got, code := run(t, shell[:len(shell)-1], ":", "(exit 3)", "echo c")
		if got != "<(exit 3)>" || code != 3 {
			t.Errorf("%s: got %q and exit code %d", shell[0], got, code)
		}
	}
}

func TestIndirectRedirection(t *testing.T) {
	const marked = "<echo a>a\n<test ! -s err>"
	for setup, want := range map[string]string{
		`printf 'ex%s 2>err' ec >env.sh; . ./env.sh`:               marked,
		`printf 'ex%s 2>&-' ec >env.sh; if :; then . ./env.sh; fi`: marked,
		`e=exec; eval "$e 2>err"`:                                  marked,
		`e=exec; eval "$e 2>&-"`:                                   marked,
		// The markers are lost, but the step passes.
		`e=exec; $e 2>&-`:                "a\n",
		`n=7; eval "exec $((n + 1))>&-"`: "a\n",
	} {
		for _, shell := range shells(t) {
			if got, code := run(t, shell, setup, "echo a", "test ! -s err"); got != want || code != 0 {
				t.Errorf("%s, %s: got %q and exit code %d, want %q and 0", setup, shell[0], got, code, want)
			}
			if got, code := run(t, shell, setup, "(exit 3) && :", "echo a"); code != 3 {
				t.Errorf("%s, %s: got %q and exit code %d, want 3", setup, shell[0], got, code)
			}
		}
	}
}

func TestLineNumbers(t *testing.T) {
	for _, shell := range shells(t)[:2] { // busybox prints no line number for -c
		got, _ := run(t, shell, "true", "# comment\ntrue", "nosuch")
		if !strings.Contains(got, " 4: nosuch") {
			t.Errorf("%s: got %q, want an error in line 4", shell[0], got)
		}
	}
}

func TestSyntaxErrorFollowsItsMarker(t *testing.T) {
	for _, entry := range []string{"fi", "a=(x y)", "cat <(:)", "a-b() { :; }"} {
		if got, code := run(t, shells(t)[0], "true", entry); !strings.HasPrefix(got, "<"+entry+">") || code == 0 {
			t.Errorf("%s: got %q and exit code %d", entry, got, code)
		}
	}
}

func TestInvalidEntriesDoNotHideFailures(t *testing.T) {
	for _, entries := range [][]string{
		{"cat <<E\na\n  E", "exit 3"},
		{"echo 'a", "echo b"},
		{"fi", "echo b"},
		{"false && :", "fi", "echo b"},
		{"echo a", "if true; then"},
	} {
		for _, shell := range shells(t) {
			if got, code := run(t, shell, entries...); code == 0 {
				t.Errorf("%q passed in %s: %q", entries, shell[0], got)
			}
		}
	}
}

func TestBashStateCarriesOver(t *testing.T) {
	got, code := run(t, shells(t)[1], "a=(x y); : ${a[1]}", "echo $_", "(exit 4) | cat", "exit ${PIPESTATUS[0]}")
	if want := "<echo $_>y\n<(exit 4) | cat\nexit ${PIPESTATUS[0]}>"; got != want || code != 4 {
		t.Errorf("got %q and exit code %d, want %q and 4", got, code, want)
	}
}

func TestScriptLongerThanOneArgument(t *testing.T) {
	entries := append(slices.Repeat([]string{": " + strings.Repeat("é", 60)}, 1000), "echo $#", "false && :", "echo c")
	for _, shell := range shells(t) {
		if got, code := run(t, shell, entries...); !strings.HasSuffix(got, "<echo $#>0\n<false && :>") || code != 1 {
			t.Errorf("%s: exit code %d, output ends in %q", shell[0], code, got[max(len(got)-100, 0):])
		}
	}
}

func TestSummary(t *testing.T) {
	for text, want := range map[string]string{
		"make test\n":                  "make test",
		"# build\n\n  make\tall\nls":   "make all …",
		"# only a comment":             "",
		strings.Repeat("é", 61):        strings.Repeat("é", 59) + "…",
		strings.Repeat("é", 60) + "\n": strings.Repeat("é", 60),
	} {
		if got := script.Summary(text); got != want {
			t.Errorf("Summary(%q) = %q, want %q", text, got, want)
		}
	}
}
