package pipeline

// The keys that connect a job to other jobs and builds.
var (
	needSection = &section{id: "need", where: `in an entry of "needs"`, required: []string{"job"}, fields: []field{
		{"job", text, "Name of the job to wait for."},
		{"optional", boolean, "If true, this job also runs if that job is skipped or is not in the file."},
		{"artifacts", either(boolean, texts), "Names of the artifacts to receive, or false for none; default all."},
	}}
	triggerSection = &section{id: "trigger", where: `in "trigger"`, required: []string{"repo"}, fields: []field{
		{"repo", text, "The repository to build, such as acme/deploy. Its setting allow-triggers-from must list this one."},
		{"ref", text, "The branch or tag to build; defaults to the default branch."},
		{"inputs", &shape{kind: isMap, elem: text, names: inputNames}, "Values for the inputs of that repository's pipeline."},
		{"wait", boolean, "If true, the job waits for the build and gets its result."},
	}}
)
