package pipeline

import "maps"

// CommitVariables returns the built-in variables that "env" and the operator's variables can override. Files written
// before these variables existed may define the same names.
func (f Facts) CommitVariables() map[string]string {
	values := f.eventVariables()
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return overlay(values, map[string]string{
		"NARWHAL_COMMIT_MESSAGE": f.Message, "NARWHAL_COMMIT_AUTHOR": f.Author,
		"NARWHAL_SOURCE_BRANCH": f.SourceBranch, "NARWHAL_DEFAULT_BRANCH": f.DefaultBranch,
		"NARWHAL_PREVIOUS_COMMIT": f.PreviousCommit,
	})
}

func isCommitVariable(name string) bool {
	_, ok := operatorVariables{}.withCommit(Facts{}).values[name]
	return ok
}

// withCommit returns the operator's variables, with the commit's variables as defaults.
func (o operatorVariables) withCommit(f Facts) operatorVariables {
	o.values = overlay(overlay(f.eventVariables(), f.CommitVariables()), o.values)
	return o
}
