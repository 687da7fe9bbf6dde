package pipeline

import "slices"

// settings are the keys that are valid both in a job and, as defaults for all jobs, at the top level.
var settings = []field{
	{"when", when, "Whether it runs: on_success, on_failure, always, manual, or what the commit must be like."},
	{"image", text, "The container image that the steps run in."},
	{"env", envMap, "Environment variables."},
	{"secrets", texts, "Names of secrets, each given as an environment variable."},
	{"labels", &shape{kind: isMap, elem: text, names: labelNames, nullable: true}, "What a node must be labelled with; os, arch and node are built in."},
	{"resources", object(inResources), "What is reserved on the node, and the hard limit."},
	{"timeout", text, "How long the job may take, such as 20m."},
	{"retry", retry, "Which ends of the job are tried again, and how often."},
	{"clone", object(inClone), "How the repository is checked out."},
	{"on_node_loss", choice(string(NodeLossRerun), string(NodeLossFail)), "What becomes of the job when its node dies."},
	{"concurrency", either(text, object(inConcurrency)), "A group of which only so many run at a time in the whole cluster."},
	{"priority", number(-maxPriority, maxPriority), "Of the jobs that wait, higher ones go first."},
	{"services", listOf(object(inService)), "Containers beside the job, reachable by their names."},
	{"cache", listOf(object(inCache)), "Files that are kept from one build to the next."},
	{"artifacts", object(inArtifacts), "Files that the job leaves."},
	{"shell", choice("sh", string(ShellBash)), "What runs the commands."},
}

var (
	// whenOne is a single alternative in a "when".
	whenOne = either(choice(statusSuccess, string(OnFailure), string(Always), onManual), object(inWhen))
	when    = either(whenOne, &shape{kind: isList, elem: whenOne, nonEmpty: true})
	retry   = either(number(0, maxRetries), object(inRetry))
	command = either(text, &shape{kind: isList, elem: text, nonEmpty: true})
)

var (
	inTop = &section{id: "top", where: "at the top", exactlyOne: [][]string{{"steps", "jobs"}}, fields: slices.Concat([]field{
		{"name", text, "What people see."},
		{"steps", &shape{kind: isList, elem: object(inStep), nonEmpty: true}, "The steps of the file's one job."},
		{"jobs", &shape{kind: isMap, elem: object(inJob), names: jobNames, nonEmpty: true}, "Several jobs, by name."},
		{"inputs", &shape{kind: isMap, elem: &shape{kind: isObject, section: inInput, nullable: true}, names: inputNames, nullable: true}, "What is asked for when a build is started by hand."},
		{"schedule", listOf(object(inSchedule)), "Builds that the clock starts."},
	}, settings)}
	inJob = &section{id: "job", where: "in a job", required: []string{"steps"}, fields: slices.Concat([]field{
		{"needs", texts, "Jobs that must have passed before."},
		{"steps", &shape{kind: isList, elem: object(inStep), nonEmpty: true}, "Commands, one after the other."},
		{"matrix", object(inMatrix), "Lists of values: one job for each combination."},
		{"allow_failure", boolean, "That it fails, or can't be run, doesn't fail the build."},
	}, settings)}
	inStep = &section{id: "step", where: "in a step", exactlyOne: [][]string{{"command", "commands"}}, fields: []field{
		{"name", text, "What people see."},
		{"command", &shape{kind: isCommands}, "One or more pieces of shell."},
		{"commands", &shape{kind: isCommands}, "The same as command."},
		{"dependencies", &shape{kind: isList, elem: text, nullable: true}, "Packages to install before the step; not an order."},
		{"needs", texts, "Steps above that must have passed before; the step then waits for no other."},
		{"when", when, "Whether the step runs."},
		{"image", text, "An image of the step's own, on the same workspace."},
		{"env", envMap, "Environment variables, over the job's."},
		{"secrets", texts, "Names of secrets, beside the job's."},
		{"timeout", text, "How long the step may take."},
		{"retry", retry, "How often the step is tried again, and when."},
		{"allow_failure", boolean, "A failure doesn't fail the job."},
		{"shell", choice("sh", string(ShellBash)), "What runs the command."},
	}}
)

var (
	inResources = &section{id: "resources", where: `in "resources"`, fields: []field{
		{"cpu", text, "CPUs, such as 2, 0.5 or 500m."},
		{"memory", text, "Memory, such as 512Mi or 2Gi."},
		{"disk", text, "Disk, such as 10Gi."},
	}}
	inClone = &section{id: "clone", where: `in "clone"`, fields: []field{
		{"depth", number(0, maxCloneDepth), "Commits of history; 0 is all."},
		{"submodules", boolean, "With submodules."},
		{"lfs", boolean, "With large files from Git LFS."},
		{"skip", boolean, "Check out nothing."},
	}}
	inWhen = &section{id: "when", where: `in "when"`, fields: []field{
		{"event", textOrTexts, "push, tag, pull_request, manual or schedule; ! before one leaves it out."},
		{"branch", textOrTexts, "Globs of branches; of a pull request, the branch that it is for."},
		{"tag", textOrTexts, "Globs of tags."},
		{"path", textOrTexts, "Globs of changed files."},
		{"status", textOrTexts, "success, failure, or both."},
		{"env", &shape{kind: isMap, elem: textOrTexts, names: variableNames}, "Globs of the values of variables, by name."},
		{"manual", boolean, "Wait for a person."},
	}}
	inRetry = &section{id: "retry", where: `in "retry"`, required: []string{"max"}, fields: []field{
		{"max", number(0, maxRetries), "How often it is tried again."},
		{"when", either(choice(classes()...), listOf(choice(classes()...))), "After which kinds of failure."},
		{"exit_codes", either(number(1, 255), listOf(number(1, 255))), "After a failure, with which exit codes alone."},
		{"backoff", text, "How long to wait before the first time; twice as long before each next."},
	}}
	inConcurrency = &section{id: "concurrency", where: `in "concurrency"`, required: []string{"group"}, fields: []field{
		{"group", text, "What is counted together."},
		{"limit", number(1, maxGroupLimit), "How many run at a time."},
		{"cancel_in_progress", boolean, "End what older builds have in the group."},
	}}
	inService = &section{id: "service", where: "in a service", required: []string{"name", "image"}, fields: []field{
		{"name", text, "The service's host name."},
		{"image", text, "The service's container image."},
		{"env", envMap, "The service's environment variables."},
		{"command", command, "In the place of the image's own: a string for its sh, or a list of arguments."},
		{"ready", object(inReady), "How it is known to be up."},
	}}
	inReady = &section{id: "ready", where: `in "ready"`, exactlyOne: [][]string{{"port", "command"}}, fields: []field{
		{"port", number(1, 65535), "A TCP port that takes connections."},
		{"command", command, "A command in the service's container that exits with 0."},
		{"timeout", text, "How long that may take; default 30s."},
	}}
	inCache = &section{id: "cache", where: "in a cache", required: []string{"key", "paths"}, fields: []field{
		{"key", text, "What the files belong to; may hold ${checksum:path}."},
		{"paths", textOrTexts, "Folders and files."},
		{"restore_keys", textOrTexts, "Beginnings of other keys to fall back to, in order."},
		{"policy", choice(policyPullPush, string(CachePull), string(CachePush)), "What is done with it."},
	}}
	inArtifacts = &section{id: "artifacts", where: `in "artifacts"`, fields: []field{
		{"paths", textOrTexts, "Globs of files, from the workspace."},
		{"exclude", textOrTexts, "Globs of files to leave out."},
		{"when", choice(statusSuccess, string(OnFailure), string(Always)), "After which ends of the job."},
		{"expire_in", text, "How long they are kept, such as 7d."},
		{"reports", object(inReports), "Files that narwhal reads."},
	}}
	inReports = &section{id: "reports", where: `in "reports"`, fields: []field{
		{"junit", textOrTexts, "Globs of JUnit reports."},
	}}
	inInput = &section{id: "input", where: "in an input", fields: []field{
		{"type", choice(inputTypes...), "What values it takes; default string."},
		{"default", text, "The value where none is given."},
		{"required", boolean, "It must be given."},
		{"options", &shape{kind: isList, elem: text, nonEmpty: true}, "The values of a choice."},
		{"description", text, "What people are asked."},
	}}
	inSchedule = &section{id: "schedule", where: "in a schedule", required: []string{"cron"}, fields: []field{
		{"cron", text, "Minute, hour, day of month, month, day of week; or @daily and the like."},
		{"timezone", text, "A name of the IANA database; default UTC."},
		{"branch", text, "The branch to build; default main."},
		{"inputs", &shape{kind: isMap, elem: text, names: anyNames}, "Values of the file's inputs."},
	}}
	// inMatrix also accepts any other key, as an axis with a list of values.
	inMatrix = &section{id: "matrix", where: `in "matrix"`, rest: &shape{kind: isList, elem: text, nonEmpty: true}, fields: []field{
		{"include", listOf(&shape{kind: isMap, elem: text, names: anyNames, nonEmpty: true}), "Values to add to combinations, or combinations to add."},
		{"exclude", listOf(&shape{kind: isMap, elem: text, names: anyNames, nonEmpty: true}), "Combinations to leave out."},
	}}

	sections = []*section{
		inTop, inJob, inStep, inResources, inClone, inWhen, inRetry, inConcurrency, inService, inReady,
		inCache, inArtifacts, inReports, inInput, inSchedule, inMatrix,
	}
)

// Keywords of the file format that have no constant in model.go.
const (
	onManual       = "manual"
	policyPullPush = "pull-push"
	statusSuccess  = "on_success"
)

var inputTypes = []string{"string", "number", "boolean", "choice"}

func classes() []string {
	return []string{string(ClassFailure), string(ClassTimeout), string(ClassOOM), string(ClassImagePull), string(ClassNodeLost), string(ClassAlways)}
}
