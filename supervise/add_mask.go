package supervise

// This file applies ::add-mask:: to commands, plugins and image builds. Package steps does so for scripts and actions.

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/commands"
)

// stepLog returns the sink for the output of step i.
func (r *run) stepLog(i int) sink {
	r.stepLogs[i] = commands.MaskStream(r.log.Stream(i), r.addedMasks.Add)
	return r.stepLogs[i]
}

// maskWithReports masks a value that the node may not know, in the log and in the job's reports.
func (r *run) maskWithReports(value string) {
	if r.addedMasks.Add(value) != nil {
		r.mask.Add(value)
		r.reportsUnmasked.Store(true)
	}
}

// checkAddedMasks fails step i if one of its values was not masked, so that later steps do not print it.
func (r *run) checkAddedMasks(i int, res exitResult) exitResult {
	if r.stepLogs[i] == nil || !passed(res) {
		return res
	}

	if err := r.stepLogs[i].Effects().Err; err != nil {
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, exitCode: 1, message: err.Error(), usage: res.usage}
	}
	return res
}

// maskEarlierValues masks the parts of an outcome that were collected before a step added a mask.
func (r *run) maskEarlierValues(o *fsm.Outcome) {
	if len(r.addedMasks.Values()) == 0 {
		return
	}

	o.Summary = maskMarkdown(r.mask, o.Summary)

	for i := range o.Warnings {
		o.Warnings[i].Message = r.mask.String(o.Warnings[i].Message)
	}

	for name, value := range o.Outputs {
		if masked := r.mask.String(value); masked != value {
			o.Outputs[name] = masked
			o.LiteralOutputs = slices.DeleteFunc(o.LiteralOutputs, func(other string) bool { return other == name })
		}
	}
}
