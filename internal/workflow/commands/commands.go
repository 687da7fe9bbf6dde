package commands

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/joblog/mask"
)

// Job holds the state of the commands that outlasts a step.
type Job struct {
	Workspace string
	AddMask   func(value string) error
	Debug     bool // show the messages of ::debug::

	matchers atomic.Pointer[[]*matcher] // newest first; replaced, never changed

	mu sync.Mutex // for replacing matchers
}

// Effects holds the values that the commands of a process have set, in order.
type Effects struct {
	Outputs, State, Env []Variable
	Path                []string
	// Err is the first command that failed. It fails the step.
	Err error
}

// Variable is a name with its value.
type Variable struct{ Name, Value string }

// Effects returns the effects so far. The caller flushes the stream first.
func (s *Stream) Effects() Effects {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.effects
}

// handlers has the commands that do not go to the log.
var handlers = map[string]func(*Stream, workflowcmd.Command) error{
	"add-mask":    (*Stream).addMask,
	"add-matcher": func(s *Stream, c workflowcmd.Command) error { return s.job.addMatchers(c.Data()) },
	"remove-matcher": func(s *Stream, c workflowcmd.Command) error {
		return s.job.removeMatchers(c.Property("owner"), c.Data())
	},
	"set-output": func(s *Stream, c workflowcmd.Command) error { return s.set(&s.effects.Outputs, c) },
	"save-state": func(s *Stream, c workflowcmd.Command) error { return s.set(&s.effects.State, c) },
	"set-env":    (*Stream).setEnv,
	"add-path":   (*Stream).addPath,
	"debug":      (*Stream).debug,
	"echo":       func(*Stream, workflowcmd.Command) error { return nil }, // commands may hold secrets, so none is echoed
}

func parse(line string) (workflowcmd.Command, bool) {
	if c, ok := workflowcmd.Parse(line); ok {
		return c, true
	}
	return workflowcmd.ParseLegacy(line)
}

// handles reports whether the stream's kind of step has a command.
func (s *Stream) handles(c workflowcmd.Command) bool { return !s.masksOnly || c.Name == "add-mask" }

// run handles a line. It returns false if the line is ordinary output.
func (s *Stream) run(line string) bool {
	c, ok := parse(line)
	if !ok || !s.filter.Accept(c) || !s.handles(c) {
		return false
	}
	switch c.Name {
	case "error", "warning", "notice", "group", "endgroup":
		s.println(s.job.withRelativeFile(c).String())
		return true
	}
	handler := handlers[c.Name]
	if handler == nil {
		return false
	}
	if err := handler(s, c); err != nil {
		s.fail(fmt.Errorf("::%s:: failed: %w", c.Name, err))
	}
	return true
}

func (s *Stream) fail(err error) {
	s.println(workflowcmd.New("error", err.Error()).String())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects.Err = cmp.Or(s.effects.Err, err)
}

func (s *Stream) set(list *[]Variable, c workflowcmd.Command) error {
	const maxValues = 10_000
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case c.Property("name") == "":
		return fmt.Errorf("it has no name; write ::%s name=NAME::VALUE", c.Name)
	case len(*list) == maxValues:
		return fmt.Errorf("the step has set more than %d values", maxValues)
	}
	*list = append(*list, Variable{c.Property("name"), c.Data()})
	return nil
}

const allowUnsecure = "or set ACTIONS_ALLOW_UNSECURE_COMMANDS=true"

func (s *Stream) setEnv(c workflowcmd.Command) error {
	if !s.unsecure {
		return errors.New("the command is disabled; write to $GITHUB_ENV, " + allowUnsecure)
	}
	return s.set(&s.effects.Env, c)
}

func (s *Stream) addPath(c workflowcmd.Command) error {
	if !s.unsecure {
		return errors.New("the command is disabled; write to $GITHUB_PATH, " + allowUnsecure)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.effects.Path = append(s.effects.Path, c.Data())
	return nil
}

func (s *Stream) debug(c workflowcmd.Command) error {
	if s.job.Debug {
		s.println("debug: " + strings.ReplaceAll(c.Data(), "\n", "\ndebug: "))
	}
	return nil
}

func (s *Stream) addMask(c workflowcmd.Command) error {
	if c.Data() == mask.Stars { // the container of a plugin has masked its secret
		return nil
	}

	if len(strings.TrimSpace(c.Data())) < mask.MinLength {
		message := fmt.Sprintf("::add-mask:: does not mask a value of fewer than %d bytes", mask.MinLength)
		s.println(workflowcmd.New("warning", message).String())
		return nil
	}
	return s.job.maskData(c)
}

// addInnerMask runs an add-mask that other text precedes. It may be ordinary output, so it reports no problem.
func (s *Stream) addInnerMask(line string) {
	c, _ := workflowcmd.Parse(line)
	if len(line) <= maxInnerMask && len(strings.TrimSpace(c.Data())) >= mask.MinLength && s.filter.Accept(c) {
		_ = s.job.maskData(c)
	}
}

// maskData masks the data of a command. A script that does not escape its value prints %25 and the like as they are.
func (j *Job) maskData(c workflowcmd.Command) error {
	return cmp.Or(j.AddMask(strings.TrimSpace(c.Data())), j.AddMask(strings.TrimSpace(c.RawData())))
}

// hideTracedMask removes the value from a line in which `set -x` shows an add-mask command.
func hideTracedMask(line string) string {
	if before, _, found := strings.Cut(line, workflowcmd.AddMask); found && strings.HasPrefix(line, "+") {
		return before + workflowcmd.AddMask + mask.Stars
	}
	return line
}

// withRelativeFile makes the file of an annotation relative to the workspace.
func (j *Job) withRelativeFile(c workflowcmd.Command) workflowcmd.Command {
	if file, ok := strings.CutPrefix(c.Property("file"), j.Workspace+"/"); ok {
		return c.With("file", file) // the last value of a property counts
	}
	return c
}
