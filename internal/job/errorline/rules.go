package errorline

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// kind ranks the lines that report an error. A lower kind is more likely to be the cause.
type kind int

const (
	// failedTest is a test runner's report of a failed test. It outranks the rest, because tests that pass can print
	// anything.
	failedTest kind = iota
	// testSummary names a failed test without its message.
	testSummary
	// diagnostic is an error of a compiler or a linter, or an error annotation.
	diagnostic
	// fatal is a message with which a program may exit. Programs also print such lines and continue, so it counts
	// only near the end of the output.
	fatal
	// toolFailed is a build tool's message that a program has failed.
	toolFailed
	kinds

	// passed is the summary of a tool that succeeded. No earlier error, other than a failed test, was the cause.
	passed
)

// rule recognises one form of error.
type rule struct {
	kind    kind
	hint    string             // a text that the line contains, and that no colour code interrupts
	pattern *lazyregexp.Regexp // matches the visible text
	except  *lazyregexp.Regexp

	// If heading is set, the error is the next line that it matches. If confirm is set, the next line must match it.
	heading, confirm *lazyregexp.Regexp
	// last is set if the explanation precedes the error, as a stack trace does in Python.
	last bool
}

var (
	re       = lazyregexp.New
	nonBlank = re(`\S`)
	numbered = re(`^\s*\d+\) `)
)

// rules is searched in order. Go's test output has no rules; see goTests.
var rules = []rule{
	// Python: pytest and unittest
	{kind: failedTest, hint: "E   ", pattern: re(`^E {3,}\S`), last: true},
	{kind: failedTest, hint: "FAIL", pattern: re(`^FAIL: \w+ \(`)},
	{kind: failedTest, hint: "ERROR", pattern: re(`^ERROR: \w+ \([\w.]+\)`)},
	{kind: testSummary, hint: "FAIL", pattern: re(`^FAILED \S+::`)},
	// JavaScript: Jest, Vitest, Mocha, node:test and other producers of TAP
	{kind: failedTest, hint: "●", pattern: re(`^\s*● \S`), except: re(`● (Console$|\w+ Warning)`)},
	{kind: failedTest, hint: "FAIL", pattern: re(`^\s*FAIL\s+(\|\S+\| )?\S+ (>|\[) `)},
	{kind: failedTest, hint: " failing", pattern: re(`^\s+[1-9]\d* failing$`), heading: numbered},
	{kind: failedTest, hint: " failing", pattern: re(`^✖ failing tests:$`), heading: re(`^✖ `)},
	{kind: failedTest, hint: "not ok", pattern: re(`^\s*not ok \d`), except: re(`(?i)# (todo|skip)`)},
	// Rust
	{kind: failedTest, hint: "ailures:", pattern: re(`^failures:$`), heading: nonBlank},
	{kind: testSummary, hint: "FAIL", pattern: re(`^test .+ \.\.\. FAILED$|^\s+FAIL \[ *[\d.]+s\] `)},
	// Java: Surefire and Gradle
	{kind: failedTest, hint: "<<< ", pattern: re(`<<< (FAILURE|ERROR)!$`), except: re(`Tests run: `)},
	{kind: failedTest, hint: "FAIL", pattern: re(`^\w.* > .+ FAILED$`)},
	// .NET, RSpec, Minitest, PHPUnit, GoogleTest and CTest
	{kind: failedTest, hint: "Failed", pattern: re(`^\s+Failed \S.* \[[^\]]*[sm]\]$`)},
	{kind: failedTest, hint: "ailures:", pattern: re(`^Failures:$`), heading: numbered},
	{kind: failedTest, hint: "Failure", pattern: re(`^(\s+\d+\) )?Failure:$|^\S+:\d+: Failure$`)},
	{kind: failedTest, hint: "rror", pattern: re(`^\s+\d+\) Error:$`)},
	{kind: failedTest, hint: "There w", pattern: re(`^There (was|were) \d+ (failure|error)s?:$`), heading: numbered},
	{kind: testSummary, hint: "***", pattern: re(`Test +#\d+: .*\*\*\*(Failed|Exception|Timeout)`)},

	// Compilers, linkers and linters
	{kind: diagnostic, hint: ".go:", pattern: re(`^(vet: )?\S+\.go:\d+:\d+: `)},
	{kind: diagnostic, hint: "panic: ", pattern: re(`^panic: `)},
	{kind: diagnostic, hint: "DATA RACE", pattern: re(`^WARNING: DATA RACE$`)},
	// gcc, clang, javac and mypy. A path with a space must have an extension, so that it is not a sentence.
	{kind: diagnostic, hint: "rror", pattern: re(`^(\S+|\S[^:]*\.[A-Za-z]\w*):\d+(:\d+)?: (fatal )?error:`)},
	{kind: diagnostic, hint: "rror", pattern: re(`(^|: | - )error [A-Z]+\d+ ?:`)},      // tsc and MSBuild
	{kind: diagnostic, hint: "rror", pattern: re(`^\s+\d+:\d+\s+error\s`), last: true}, // ESLint, below the file name
	{kind: diagnostic, hint: "rror", pattern: re(`^error(\[E\d+\])?: `), confirm: re(`^\s*--> `)},
	{kind: diagnostic, hint: "undefined ", pattern: re(`: undefined reference to |: error: undefined symbol`)},
	{kind: diagnostic, hint: "multiple def", pattern: re(`: multiple definition of `)},
	{kind: diagnostic, hint: "ld: cannot", pattern: re(`^\S*ld: cannot find `)},
	{kind: diagnostic, hint: "ERROR", pattern: re(`^\[ERROR\] \S+:\[\d+,\d+\] `)}, // Maven
	{kind: diagnostic, hint: ".kt", pattern: re(`^e: \S+\.kts?:`)},
	{kind: diagnostic, hint: ".py:", pattern: re(`^\S+\.py:\d+:\d+: [A-Z]+\d+`)}, // flake8, Pylint and Ruff
	{kind: diagnostic, hint: "CMake Error", pattern: re(`^CMake Error`)},

	// Build tools. These precede the general forms below, which match some of their lines.
	{kind: toolFailed, hint: "***", pattern: re(`^g?make(\[\d+\])?: \*\*\* \[`), last: true},
	{kind: toolFailed, hint: "npm", pattern: re(`^npm (ERR!|error) `)},
	{kind: toolFailed, hint: "rror", pattern: re(`^error:? (Command failed|could not compile|aborting due)`), last: true},
	{kind: toolFailed, hint: "went wrong", pattern: re(`^\* What went wrong:$`), heading: nonBlank},
	{kind: toolFailed, hint: "FAIL", pattern: re(`^FAIL\t`), last: true},

	// Crashes, shells and general forms
	{kind: fatal, hint: "Traceback", pattern: re(`^Traceback \(most recent`), heading: re(`^\S`), last: true},
	{kind: fatal, hint: "rror", pattern: re(`^(Uncaught )?[\w.]*Error( \[\w+\])?: `), last: true},
	{kind: fatal, hint: "rror", pattern: re(`^(PHP )?([Ff]atal |Parse )?error(\[\w+\])?: |^[\w./+-]+: (fatal )?error: `)},
	{kind: fatal, hint: "rror", pattern: re(`^\S+\.rb:\d+:in .*Error\)$|^\S*sh: .*[Ss]yntax error`)},
	{kind: fatal, hint: "ERROR", pattern: re(`^(ERROR:|\[ERROR\]) +\S`)},
	{kind: fatal, hint: "xception", pattern: re(`^(Exception in thread "|Unhandled exception\. )`)},
	{kind: fatal, hint: "panicked", pattern: re(`^thread '.*panicked at `)},
	{kind: fatal, hint: "fatal", pattern: re(`^fatal: `)},
	{kind: fatal, hint: "not found", pattern: re(`^\S+: .*: (command )?not found$|^\S+: command not found`)},
	{kind: fatal, hint: "No such file", pattern: re(`^\S+: .*No such file or directory$`)},
	{kind: fatal, hint: "Permission denied", pattern: re(`^\S+: .*: Permission denied$`)},
	{kind: fatal, hint: "Segmentation fault", pattern: re(`(^|\d )Segmentation fault`), last: true},
	{kind: fatal, hint: "***", pattern: re(`^(g?make(\[\d+\])?|\S+:\d+): \*\*\* `)},

	// Summaries of success
	{kind: passed, hint: "assed", pattern: re(`^(=+ )?\d+ passed\b.* in [\d.]+s|^Passed! `), except: re(`\d (failed|error)`)},
	{kind: passed, hint: "assed", pattern: re(`^\s*Tests:?\s.*\d passed`), except: re(`\d failed`)},
	{kind: passed, hint: "test result", pattern: re(`^test result: ok\.`)},
	{kind: passed, hint: "OK", pattern: re(`^OK( \(.*\))?$`)},
	{kind: passed, hint: " 0 failures", pattern: re(`^\d+ examples?, 0 failures(, \d+ pending)?$`)},
	{kind: passed, hint: "BUILD SUCCESS", pattern: re(`^(\[INFO\] )?BUILD SUCCESS`)},
}

// hints lists each hint once, so that most lines are rejected after few comparisons.
var hints = func() (list []string) {
	for _, r := range rules {
		if !slices.Contains(list, r.hint) {
			list = append(list, r.hint)
		}
	}
	return list
}()
