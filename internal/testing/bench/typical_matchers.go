package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/api"
)

// matcherWorkflowText prints 20 MB twice. The first step writes 2,000 lines of a test run, of 100 bytes each. The last
// line of each output is a compiler's error.
const matcherWorkflowText = workflowHeader + `      - run: |
          for i in $(seq 1000); do
            printf '%-99s\n' "=== RUN   TestServer/request_$i/with_a_body_and_a_header_that_the_handler_must_not_ignore"
            printf '%-99s\n' "2026-01-02 03:04:05 INFO request finished: method=GET path=/api/items/$i status=200 took=1.2ms"
          done >some
          for i in $(seq 100); do cat some; done >lines
          echo 'main.go:3:4: undefined: x' >>lines
      - {name: without, run: cat lines}
      - run: for file in matchers/*; do echo "::add-matcher::$file"; done
      - {name: with, run: cat lines}
`

// matcherFiles lists the problem matchers of three setup actions.
var matcherFiles = map[string][]string{
	"setup-go":     {"matchers.json"},
	"setup-node":   {".github/tsc.json", ".github/eslint-stylish.json", ".github/eslint-compact.json"},
	"setup-python": {".github/python.json"},
}

// readMatchers returns the matchers of the real actions that are present. Without the real setup-go, it returns the
// benchmark's own, which have the same forms.
func readMatchers() (map[string]string, error) {
	var paths []string
	if realAction("setup-go") == "" {
		paths = []string{filepath.Join(ownActions, "setup-go/matchers.json"), filepath.Join(ownActions, "../matchers.json")}
	}
	for action, names := range matcherFiles {
		for _, name := range names {
			if dir := realAction(action); dir != "" {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
	}
	slices.Sort(paths)

	files := map[string]string{}
	for i, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files[fmt.Sprintf("matchers/%d.json", i)] = string(text)
	}
	return files, nil
}

// matchOutput compares two steps of one job that print the same output, before and after it adds problem matchers.
func (t *typicalBench) matchOutput(ctx context.Context) error {
	files, err := readMatchers()
	if err != nil {
		return err
	}
	files[workflowPath] = matcherWorkflowText
	p, err := t.newProject(ctx, "matcher", nil)
	if err != nil {
		return err
	}

	s, err := t.measure("matcher", func(s samples) error {
		build, err := p.push(ctx, files)
		if err != nil {
			return err
		}

		a := build.attempt(0)
		return errors.Join(t.checkMatched(ctx, build.jobs[0], a),
			s.addStep("matcher_without_ms", a, "without"), s.addStep("matcher_ms", a, "with"))
	})
	if err != nil {
		return err
	}

	s.printRatio("matcher_ratio", "matcher_ms", "matcher_without_ms")
	return nil
}

// checkMatched checks that the log has both outputs, and that the matchers found the error in the second one.
func (t *typicalBench) checkMatched(ctx context.Context, j api.Job, a api.Attempt) error {
	cause, err := t.client.Cause(ctx, j.ID, a.N)
	if err != nil {
		return err
	}
	if a.LogBytes < 40e6 || len(cause.Annotations) != 1 || cause.Annotations[0].Message != "undefined: x" {
		return fmt.Errorf("job %s has a log of %d bytes and the annotations %+v; want 40 MB and one error: %s",
			j.ID, a.LogBytes, cause.Annotations, cause.LogError)
	}
	return nil
}
