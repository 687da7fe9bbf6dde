package errorline

import "strings"

// maxRunningTests limits the tests whose last message is remembered.
const maxRunningTests = 10_000

// goTests is the state of the output of "go test". With -v, a test's messages precede its result, and the results of
// subtests follow that of their parent. The message can therefore be far above the first "--- FAIL".
type goTests struct {
	current  string               // the test that prints now; empty without -v
	messages map[string]candidate // the last message of each test that has no result yet
	inReport bool                 // the first failed test has no message, but one of its subtests may have one
}

// addGoTestLine handles a line that is specific to "go test", and reports whether it was one.
func (f *Finder) addGoTestLine(n int, line string) bool {
	if strings.Contains(line, "\x1b") && (strings.Contains(line, "--- ") || strings.Contains(line, "=== ")) {
		line = f.visible(line)
	}
	t, text := &f.tests, strings.TrimLeft(line, " ")
	indented := len(text) < len(line)
	t.inReport = t.inReport && indented
	word, name := goTestEvent(text)
	switch {
	case word == "--- FAIL:" && (!indented || t.inReport):
		f.failGoTest(n, name)
	case word == "--- PASS:" || word == "--- SKIP:":
		for k := range f.best {
			if f.best[k].test == name {
				f.best[k] = candidate{}
			}
		}
		delete(t.messages, name)
		t.current = ""
	case !indented && (word == "=== RUN" || word == "=== CONT" || word == "=== NAME"):
		t.current = name
	case indented && t.current != "":
		if file, _, _ := strings.Cut(text, ":"); strings.HasSuffix(file, ".go") {
			t.remember(f.candidate(n, false))
		}
	default:
		return false
	}
	return true
}

// goTestEvent splits a line such as "--- FAIL: TestSum (0.01s)" into its first two words and the test's name.
func goTestEvent(text string) (word, name string) {
	if !strings.HasPrefix(text, "--- ") && !strings.HasPrefix(text, "=== ") {
		return "", ""
	}
	second, rest, _ := strings.Cut(text[4:], " ")
	name, _, _ = strings.Cut(strings.TrimSpace(rest), " ")
	if name == "" {
		return "", ""
	}
	return text[:4+len(second)], name
}

func (t *goTests) remember(message candidate) {
	if t.messages == nil {
		t.messages = make(map[string]candidate)
	}
	if len(t.messages) == maxRunningTests {
		clear(t.messages)
	}
	t.messages[t.current] = message
}

// failGoTest records the message of a failed test, or else the line with its result.
func (f *Finder) failGoTest(n int, name string) {
	t := &f.tests
	t.current = ""
	message, ok := t.messages[name]
	if !ok {
		result := f.candidate(n, false)
		result.Before = 0
		f.record(failedTest, result)
		t.inReport = true
		return
	}
	message.After, message.test = min(message.After, f.at-message.at), ""
	f.best[failedTest], t.inReport = message, false
}
