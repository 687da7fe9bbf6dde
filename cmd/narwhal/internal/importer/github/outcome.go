package github

import (
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// recordOutcome makes a "run" step store its outcome and its conclusion in variables, if the workflow reads them.
// It must follow the step's commands. It returns the command that must run after the step, unless the job is canceled.
func (s *step) recordOutcome() []draft.Text {
	if !s.isScript || s.id == "" || !s.flow.mentions("steps."+s.id+".outcome", "steps."+s.id+".conclusion") {
		return nil
	}
	prefix := "RESULT_" + s.variablePrefix()
	store := func(outcome, conclusion string) draft.Text {
		return draft.Lit(`printf '%s\n' ` + prefix + "OUTCOME=" + outcome + " " + prefix + "CONCLUSION=" + conclusion +
			` >>"$NARWHAL_ENV"`)
	}
	last := len(s.result.Commands) - 1
	script := draft.Text(strings.TrimSuffix(string(s.result.Commands[last]), "\n"))
	// The subshell keeps "exit" and "exec" in the script from skipping the last command.
	s.result.Commands = append(s.result.Commands[:last], store(resultCanceled, resultCanceled),
		"(true\n"+script+"\n)", store(resultSuccess, resultSuccess))
	s.outputs[outcomeKey(s.id)] = func(name string) choices {
		return always(stringOf(ref(shellPrefix + prefix + strings.ToUpper(name) + ":-" + resultSkipped)))
	}
	conclusion := choose(s.result.AllowFailure == "", resultFailure, resultSuccess)
	return []draft.Text{draft.Lit(`[ "$`+prefix+`OUTCOME" != `+resultCanceled+" ] || ") +
		store(resultFailure, conclusion)}
}

// outcomeKey returns the key in stepOutputs for the outcome and the conclusion of a step. No ID has this form.
func outcomeKey(id string) string { return id + " outcome" }

// stepOutcome returns the outcome or the conclusion of a step, or nil if the step does not record them.
func (e *evaluator) stepOutcome(t term, id, name string) choices {
	if outcome := e.job.outputs[outcomeKey(id)]; outcome != nil {
		return within(t, outcome(name))
	}
	return nil
}
