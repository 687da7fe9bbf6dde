package pipeline

import (
	"slices"

	"github.com/codepr/narwhal/internal/job/buildcache"
)

// settings are the keys that are valid both in a job and, as defaults for all jobs, at the top level.
var settings = slices.Concat([]field{
	{"when", when, "When the job runs: on_success, on_failure, always, manual, or conditions on the commit."},
	{"image", text, "The container image that the steps run in."},
	{"env", envMap, "Environment variables."},
	{"secrets", texts, "Names of secrets to pass as environment variables."},
	{"labels", &shape{kind: isMap, elem: text, names: labelNames, nullable: true}, "Labels that the node must have; os, arch and node are built in."},
	{"resources", either(choice(auto), object(resourcesSection)), "Resources to reserve on the node, or auto to choose them from earlier runs."},
	{"timeout", text, "Maximum duration of the job, such as 20m."},
	{"retry", retry, "How many times to retry the job, and after which failures."},
	{"clone", object(cloneSection), "How the repository is checked out."},
	{"on_node_loss", choice(nodeLossPolicies...), "If the job's node is lost: rerun the job, resume it after its last checkpoint, or fail it."},
	{"concurrency", either(text, object(concurrencySection)), "A group that limits how many jobs or builds run at once in the cluster."},
	{"priority", number(-maxPriority, maxPriority), "Queued jobs with a higher priority start first."},
	{"services", listOf(object(serviceSection)), "Containers that run beside the job, reachable by name."},
	{"cache", listOf(object(cacheSection)), "Files to save for later builds."},
	{"build_cache", listOf(choice(buildcache.Tools()...)), "Tools that use the cluster as their remote cache."},
	{"artifacts", either(object(artifactsSection), listOf(object(artifactsSection))), "Files to save for later jobs and for download: one set, or a list of named sets."},
	{"reuse", either(boolean, object(reuseSection)), "Take the result of an earlier job that passed with the same inputs, instead of running."},
	{"shell", choice("sh", string(ShellBash)), "The shell that runs the commands."},
}, containerFields, credentialFields)

var (
	// whenAlternative is a single alternative in a "when".
	whenAlternative = either(choice(statusSuccess, string(OnFailure), string(Always), onManual), object(whenSection))
	when            = either(whenAlternative, &shape{kind: isList, elem: whenAlternative, nonEmpty: true})
	retry           = either(number(0, maxRetries), object(retrySection))
	command         = either(text, &shape{kind: isList, elem: text, nonEmpty: true})
)

var (
	topSection = &section{id: "top", where: "at the top level", exactlyOne: [][]string{{"steps", "jobs"}}, unless: "include", fields: slices.Concat([]field{
		{"name", text, "Display name of the pipeline."},
		{"steps", &shape{kind: isList, elem: object(stepSection), nonEmpty: true}, "The steps of a pipeline that has a single job."},
		{"jobs", &shape{kind: isMap, elem: object(jobSection), names: jobKeys, nonEmpty: true}, "The jobs, by name. A name that starts with a dot is a template, which never runs."},
		{"include", either(includeEntry, listOf(includeEntry)), "Files to merge into this one, from this repository or another."},
		{"inputs", &shape{kind: isMap, elem: &shape{kind: isObject, section: inputSection, nullable: true}, names: inputNames, nullable: true}, "Parameters of manual and scheduled builds."},
		{"schedule", listOf(object(scheduleSection)), "Schedules that start builds periodically."},
	}, settings)}
	// jobSection requires no key, because a job can inherit its steps or change an included job.
	jobSection = &section{id: "job", where: "in a job", fields: slices.Concat([]field{
		{"needs", listOf(either(text, object(needSection))), "Jobs that must pass before this one starts."},
		{"steps", &shape{kind: isList, elem: object(stepSection), nonEmpty: true}, "The steps, which run in order."},
		{"matrix", either(outputRef, object(matrixSection)), "Lists of values, or an output with them as JSON; one job runs for each combination."},
		{"if", text, "An expression that must be true for the job to run."},
		{"outputs", &shape{kind: isMap, elem: text, names: anyNames}, "Outputs for other jobs, usually from ${{ steps.ID.outputs.NAME }}."},
		{"generate", either(text, object(generateSection)), "A pipeline file that the steps write; its jobs join the build."},
		{"parallel", number(1, maxJobs), "Run this many copies of the job; narwhal split divides the tests between them."},
		{"blocking", boolean, "If true, the commit stays pending while the job awaits approval, and does not pass without it."},
		{"auxiliary", boolean, "If true, the job only prepares others, so a build in which only it ran is skipped."},
		{"fail_fast", boolean, "If true, the first failure of a matrix or parallel job cancels the others."},
		{"trigger", object(triggerSection), "Start a build of another repository, instead of running steps."},
		{"environment", either(text, object(environmentSection)), "The environment that the job deploys to. It selects secrets, allowed refs and approvers."},
		{"extends", textOrTexts, "Templates or jobs whose keys this job inherits; a later one overrides an earlier one."},
		{"allow_failure", boolean, "If true, the build can pass even if this job fails or cannot run."},
	}, settings)}
	stepSection = &section{id: "step", where: "in a step", exactlyOne: [][]string{{"command", "commands", "settings", "build", "uses", "run"}}, fields: append([]field{
		{"name", text, "Display name of the step."},
		{"command", &shape{kind: isCommands}, "A shell script, or a list of scripts."},
		{"commands", &shape{kind: isCommands}, "Alias of command."},
		{"build", either(text, object(buildSection)), "Build a container image, instead of running a command."},
		{"settings", settingsMap, "Makes the step a plugin: it runs the entrypoint of its image, with these values as PLUGIN_ variables."},
		{"uses", text, "An action to run instead of a command: OWNER/REPO@REF, OWNER/REPO/PATH@REF or ./PATH."},
		{"with", withMap, "The inputs of the action. They can have ${{ }} expressions."},
		{"run", text, "A script that runs as in a GitHub Actions workflow, with its ${{ }} expressions replaced."},
		{"id", text, "The name under which later expressions read the step's outputs and result: steps.ID."},
		{"if", text, "An expression that must be true for the step to run."},
		{"dependencies", &shape{kind: isList, elem: text, nullable: true}, "Packages to install before the step. To order steps, use needs."},
		{"needs", texts, "Earlier steps that must pass first; the step waits only for these."},
		{"when", when, "When the step runs."},
		{"image", text, "A separate container image for this step, with the same workspace."},
		{"env", envMap, "Environment variables that override the job's."},
		{"secrets", texts, "Names of secrets, in addition to the job's."},
		{"timeout", text, "Maximum duration of the step."},
		{"retry", retry, "How many times to retry the step, and after which failures."},
		{"allow_failure", boolean, "If true, the job can pass even if this step fails."},
		{"checkpoint", boolean, "If true, the workspace, variables and outputs are saved after the step, so that the job can continue from there."},
		{"shell", either(choice("sh", string(ShellBash)), text), "The shell that runs the command: sh or bash. With run, any shell of a workflow."},
	}, containerFields...)}
)

var (
	resourcesSection = &section{id: "resources", where: `in "resources"`, fields: []field{
		{"cpu", text, "CPU limit, such as 2, 0.5 or 500m; or auto. Without a limit, the job may use all idle CPUs."},
		{"memory", text, "Memory limit, such as 512Mi or 2Gi; or auto."},
		{"disk", text, "Disk space, such as 10Gi."},
	}}
	cloneSection = &section{id: "clone", where: `in "clone"`, fields: []field{
		{"depth", number(0, maxCloneDepth), "Number of commits to fetch; 0 is the full history."},
		{"submodules", boolean, "Check out submodules."},
		{"lfs", boolean, "Download Git LFS files."},
		{"merge", boolean, "For a pull request, check out the result of merging it into its base branch."},
		{"skip", boolean, "Skip the checkout and leave the workspace empty."},
	}}
	whenSection = &section{id: "when", where: `in "when"`, fields: []field{
		{"event", textOrTexts, "push, tag, pull_request, manual, schedule, release, issue_comment, issues or workflow_run; a leading ! excludes the event. The last four start only the jobs that name them."},
		{"action", textOrTexts, "Actions of the event, such as labeled, closed or ready_for_review for pull_request, or published for release."},
		{"label", textOrTexts, "Globs matched against the labels of the pull request or issue; for labeled and unlabeled, against those that changed."},
		{"comment", textOrTexts, "For issue_comment: globs matched against the first line of the comment."},
		{"workflow", textOrTexts, "For workflow_run: globs matched against the name of the workflow or pipeline that has ended."},
		{"conclusion", either(choice(conclusions...), listOf(choice(conclusions...))), "For workflow_run: the result of the workflow or pipeline."},
		{"branch", textOrTexts, "Branch globs; for a pull request, matched against the target branch."},
		{"tag", textOrTexts, "Tag globs."},
		{"path", textOrTexts, "Globs matched against the changed files."},
		{"status", textOrTexts, "Required result of the dependencies: success or failure. A step can also run after its job is stopped: canceled or timeout."},
		{"env", &shape{kind: isMap, elem: textOrTexts, names: conditionNames}, "Globs that the values of variables must match, by variable name."},
		{"manual", boolean, "Wait for approval."},
	}}
	retrySection = &section{id: "retry", where: `in "retry"`, required: []string{"max"}, fields: []field{
		{"max", number(0, maxRetries), "Maximum number of retries."},
		{"when", either(choice(classes()...), listOf(choice(classes()...))), "Failure classes to retry."},
		{"exit_codes", either(number(1, 255), listOf(number(1, 255))), "Retry a failed command only for these exit codes."},
		{"backoff", text, "Delay before the first retry; it doubles with each further retry."},
	}}
	concurrencySection = &section{id: "concurrency", where: `in "concurrency"`, required: []string{"group"}, fields: []field{
		{"group", text, "Name of the concurrency group."},
		{"limit", number(1, maxGroupLimit), "How many jobs or builds of the group can run at once."},
		{"cancel_in_progress", boolean, "Cancel older builds' work in the group."},
	}}
	environmentSection = &section{id: "environment", where: `in "environment"`, required: []string{"name"}, fields: []field{
		{"name", text, "Name of an environment of the repository."},
		{"url", text, "Where users find the deployed application."},
	}}
	serviceSection = &section{id: "service", where: "in a service", required: []string{"name", "image"}, fields: append([]field{
		{"name", text, "The service's host name."},
		{"image", text, "The service's container image."},
		{"env", envMap, "The service's environment variables."},
		{"command", command, "Overrides the image's command: a script for sh, or a list of arguments."},
		{"ready", object(readySection), "The service's readiness check."},
		{"ports", textOrTexts, "Ports that the steps also reach on localhost, such as 5432:5432."},
	}, containerFields...)}
	readySection = &section{id: "ready", where: `in "ready"`, exactlyOne: [][]string{{"port", "command"}}, fields: []field{
		{"port", number(1, 65535), "A TCP port that must accept connections."},
		{"command", command, "A command that must exit with 0 in the service's container."},
		{"timeout", text, "How long to wait for the service; default 30s."},
	}}
	cacheSection = &section{id: "cache", where: "in a cache", required: []string{"key", "paths"}, fields: []field{
		{"key", text, "The cache key; may contain ${checksum:path}."},
		{"paths", textOrTexts, "Directories and files to cache."},
		{"restore_keys", textOrTexts, "Key prefixes to try, in order, if the key is not found."},
		{"policy", choice(policyPullPush, string(CachePull), string(CachePush)), "Whether to restore the cache (pull), save it (push), or both."},
	}}
	artifactsSection = &section{id: "artifacts", where: `in "artifacts"`, fields: []field{
		{"name", text, "Name by which other jobs and downloads select these files."},
		{"paths", textOrTexts, "Globs of files to save, relative to the workspace."},
		{"exclude", textOrTexts, "Globs of files to exclude."},
		{"when", choice(statusSuccess, string(OnFailure), string(Always)), "The job results after which the files are saved."},
		{"expire_in", text, "How long to keep the files, such as 7d."},
		{"reports", object(reportsSection), "Test and coverage reports for narwhal to parse."},
	}}
	reportsSection = &section{id: "reports", where: `in "reports"`, fields: []field{
		{"junit", textOrTexts, "Globs of JUnit reports."},
		{"coverage", textOrTexts, "Globs of coverage reports: Cobertura, LCOV or Go profiles."},
	}}
	inputSection = &section{id: "input", where: "in an input", fields: []field{
		{"type", choice(inputTypes...), "Type of the value; default string."},
		{"default", text, "The value to use if none is supplied."},
		{"required", boolean, "If true, manual and scheduled builds need a non-empty value."},
		{"options", &shape{kind: isList, elem: text, nonEmpty: true}, "The valid values of a choice."},
		{"description", text, "Help text shown when starting a build."},
	}}
	scheduleSection = &section{id: "schedule", where: "in a schedule", required: []string{"cron"}, fields: []field{
		{"cron", text, "Minute, hour, day of month, month and day of week, or a shortcut such as @daily."},
		{"timezone", text, "An IANA time zone; default UTC."},
		{"branch", text, "The branch to build; defaults to the default branch of the repository."},
		{"inputs", &shape{kind: isMap, elem: text, names: anyNames}, "Values for the pipeline's inputs."},
	}}
	includeSection = &section{id: "include", where: "in an include", required: []string{"path"}, fields: []field{
		{"path", text, "Path of the file, relative to the root of its repository."},
		{"repo", text, "Another repository of the cluster, whose setting allow-include names this one."},
		{"ref", text, "A tag or a full commit SHA of that repository."},
		{"inputs", &shape{kind: isMap, elem: text, names: anyNames}, "Values for the inputs that the file declares."},
	}}
	includeEntry = either(text, object(includeSection))
	// matrixSection also accepts any other key, as an axis with a list of values.
	matrixSection = &section{id: "matrix", where: `in "matrix"`, rest: either(outputRef, &shape{kind: isList, elem: text, nonEmpty: true}), fields: []field{
		{"include", either(outputRef, listOf(&shape{kind: isMap, elem: text, names: anyNames, nonEmpty: true})), "Extra values for existing combinations, or extra combinations."},
		{"exclude", either(outputRef, listOf(&shape{kind: isMap, elem: text, names: anyNames, nonEmpty: true})), "Combinations to remove."},
	}}

	sections = []*section{
		topSection, jobSection, stepSection, resourcesSection, cloneSection, whenSection, retrySection, concurrencySection, serviceSection, readySection,
		includeSection,
		cacheSection, artifactsSection, reportsSection, inputSection, scheduleSection, matrixSection, environmentSection,
		generateSection,
		fromSecretSection, buildSection,
		idTokenSection, vaultSection,
		needSection, triggerSection,
		reuseSection,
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
