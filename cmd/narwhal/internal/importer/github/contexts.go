package github

import (
	"path"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

const (
	workspace      = "/narwhal/src"
	githubURL      = "https://github.com"
	refVariable    = "NARWHAL_REF"
	repoVariable   = "NARWHAL_REPO"
	ownerParameter = shellPrefix + repoVariable + "%%/*"
	mergeQueue     = "gh-readonly-queue/" // the prefix of the branches of GitHub's merge queue
)

// context returns the value of a property of a context, such as github.ref.
func (e *evaluator) context(t term, name string, path []string) choices {
	key := strings.Join(path, ".")
	var found choices
	switch {
	case name == "matrix" && e.job.dynamic && len(path) == 1:
		return only(t, stringOf(ref("matrix."+key)))
	case name == "matrix" && !e.job.dynamic:
		return only(t, e.matrix.at(path))
	case name == "secrets" && slices.Contains([]string{"github_token", "gitea_token", "forgejo_token"}, key):
		name := draft.SecretName(key)
		e.job.note(e.job.in.Pos, "narwhal issues no tokens for the forge; create one with the job's permissions, "+
			`and store it with "narwhal secret set `+name+`"`)
		return only(t, stringOf(ref(secretPrefix+name)))
	case name == "github" || name == "gitea" || name == "forgejo" || name == "forge":
		found = e.github(t, key)
	case name == "runner":
		found = e.runner(t, key)
	case name == "needs":
		found = e.needs(t, path)
	case name == "steps" && len(path) == 3 && path[1] == "outputs":
		found = e.stepOutput(t, path[0], path[2])
	case name == "steps" && len(path) == 2 && (path[1] == "outcome" || path[1] == "conclusion"):
		found = e.stepOutcome(t, path[0], path[1])
	case name == "job" && len(path) == 4 && path[0] == "services" && e.job.ports[path[1]+":"+path[3]] != "":
		return only(t, stringOf(draft.Lit(e.job.ports[path[1]+":"+path[3]])))
	case len(path) == 1:
		found = e.variable(t, name, key)
	}
	if found == nil {
		return e.fail(t, "%s has no equivalent", strings.TrimSuffix(name+"."+key, "."))
	}
	return found
}

func (e *evaluator) variable(t term, context, key string) choices {
	caller := e.job.flow.caller
	switch name := draft.SecretName(key); context {
	case "secrets":
		if caller != nil && caller.secrets != nil {
			return passed(t, caller.secrets, key)
		}
		return only(t, stringOf(ref(secretPrefix+name)))
	case "inputs":
		if e.job.composite != nil {
			return e.compositeInput(t, key)
		}
		if caller != nil {
			return passed(t, caller.inputs, key)
		}
		return e.input(t, key, true)
	case "env":
		return e.job.envValue(t, key)
	case "vars":
		if _, hidden := e.job.out.Env.Get(name); hidden {
			return e.fail(t, "the job's env has the same name as vars.%s and would hide it", name)
		}
		e.job.out.Note(e.job.out.Pos, "set the variable "+name+` with "narwhal config set var.`+name+` VALUE"`)
		return only(t, stringOf(ref(shellPrefix+name+"-"))) // without the colon, which marks a variable of the job
	}
	return nil
}

// githubVariable returns the reference for a property that has the same form in all builds, or "".
func githubVariable(key string) string {
	switch key {
	case "sha", "event.after":
		return "NARWHAL_COMMIT"
	case "ref":
		return refVariable
	case "repository", "event.repository.full_name":
		return repoVariable
	case "repository_owner", "event.repository.owner.login":
		return ownerParameter
	case "event.repository.name":
		return shellPrefix + repoVariable + "##*/"
	case "event.repository.default_branch":
		return "NARWHAL_DEFAULT_BRANCH"
	case "run_id", "run_number":
		return "NARWHAL_BUILD"
	case "run_attempt":
		return shellPrefix + "NARWHAL_ATTEMPT"
	case "base_ref", "event.pull_request.base.ref":
		return "NARWHAL_BASE"
	case "event.number", "event.pull_request.number":
		return "NARWHAL_PULL_REQUEST"
	}
	return ""
}

// pullRequestVariable returns the reference for a property that only pull requests have, or "".
func pullRequestVariable(key string) string {
	return map[string]string{
		"head_ref":                    "NARWHAL_SOURCE_BRANCH",
		"event.pull_request.head.ref": "NARWHAL_SOURCE_BRANCH",
		"event.pull_request.head.sha": "NARWHAL_COMMIT",
		"event.pull_request.title":    "NARWHAL_COMMIT_MESSAGE",
	}[key]
}

// constant returns a property of the context github that is known during the import, or "".
func (j *job) constant(key string) string {
	all := map[string]string{"workspace": workspace, "workflow": j.flow.name, "job": j.in.ID.Value}
	if j.flow.onGitHub() {
		all["server_url"], all["api_url"] = githubURL, "https://api.github.com"
	}
	if j.composite != nil {
		all["action_path"] = path.Join(workspace, j.composite.dir)
	}
	return all[key]
}

func (e *evaluator) github(t term, key string) choices {
	text := func(on events, s draft.Text) choices { return only(t.on(on), stringOf(s)) }
	if s := e.job.constant(key); s != "" {
		return text(anyEvent, draft.Lit(s))
	}
	if name := githubVariable(key); name != "" {
		return text(anyEvent, ref(name))
	}
	if name, ok := strings.CutPrefix(key, "event.inputs."); ok {
		return e.input(t, name, false)
	}
	switch key {
	case "token":
		return e.context(t, "secrets", []string{"github_token"})
	case "actor", "triggering_actor":
		e.job.note(e.job.in.Pos, "github."+key+" is replaced by the author that the build shows")
		return text(anyEvent, ref("NARWHAL_COMMIT_AUTHOR"))
	case "event.head_commit.message":
		e.job.note(e.job.in.Pos, "github."+key+" is replaced by the first line of the message")
		return append(text(onPush|onTag, ref("NARWHAL_COMMIT_MESSAGE")), text(^(onPush|onTag), "")...)
	case "event_name":
		return e.eventName(t)
	case "ref_name":
		return append(text(^onPullRequest, ref("NARWHAL_BRANCH")+ref("NARWHAL_TAG")),
			text(onPullRequest, ref("NARWHAL_PULL_REQUEST")+"/merge")...)
	case "ref_type":
		return e.then(match(t, test{subject: ref(refVariable), operand: "refs/tags/", anyEnd: true}),
			func(t term, isTag value) choices { return only(t, selectText(isTag, "tag", "branch")) })
	}
	if name := pullRequestVariable(key); name != "" {
		return append(text(onPullRequest, ref(name)), text(^onPullRequest, "")...)
	}
	if strings.HasPrefix(key, "event.pull_request") && t.events&onPullRequest == 0 {
		return only(t, value{})
	}
	return nil
}

func selectText(is value, yes, no draft.Text) value { return stringOf(choose(is.truthy(), yes, no)) }

func (e *evaluator) eventName(t term) choices {
	pushes := only(t.on(onPush|onTag), stringOf("push"))
	if e.job.flow.mergeQueue {
		queued := outcomes(t.on(onPush), test{subject: ref("NARWHAL_BRANCH"), operand: mergeQueue, anyEnd: true})
		pushes = append(only(t.on(onTag), stringOf("push")),
			e.then(queued, func(t term, is value) choices { return only(t, selectText(is, "merge_group", "push")) })...)
	}
	return slices.Concat(pushes, only(t.on(onPullRequest), stringOf("pull_request")),
		only(t.on(onManual), stringOf("workflow_dispatch")), only(t.on(onSchedule), stringOf("schedule")))
}

// input returns an input of workflow_dispatch. It is null in other builds, whereas narwhal would use its default.
func (e *evaluator) input(t term, name string, typed bool) choices {
	in := e.job.flow.inputs[name]
	if in == nil {
		return only(t, value{})
	}
	text := ref("inputs." + name)
	manual := only(t.on(onManual), stringOf(text))
	if typed && in.Type == actionlint.WorkflowDispatchEventInputTypeBoolean {
		manual = outcomes(t.on(onManual), test{subject: text, operand: "true"})
	}
	return append(manual, only(t.on(^onManual), value{})...)
}

func (e *evaluator) runner(t term, key string) choices {
	all := map[string]draft.Text{"os": "Linux", "arch": choose[draft.Text](e.job.arm, "ARM64", "X64"), "temp": "/tmp",
		"tool_cache": "/tmp/tool-cache", "debug": ""}
	if text, ok := all[key]; ok {
		return only(t, stringOf(text))
	}
	return nil
}

func (e *evaluator) needs(t term, path []string) choices {
	if len(path) < 2 || !slices.Contains(needsOf(e.job.in), path[0]) {
		return nil
	}
	switch {
	case len(path) == 2 && path[1] == "result":
		return e.needResult(t, path[0])
	case len(path) == 3 && path[1] == "outputs":
		return e.job.flow.jobOutput(t, path[0], path[2])
	}
	return nil
}

// jobOutput returns an output of a job, or nil if the job was converted to several that set it.
func (w *workflow) jobOutput(t term, id, name string) choices {
	switch parts, callee := w.converted[id], w.callees[id]; {
	case callee != nil && w.in.Jobs[id].Strategy == nil:
		return callee.callOutput(t, name)
	case callee == nil && len(parts) == 1:
		return only(t, stringOf(ref("needs."+parts[0].Name+".outputs."+name)))
	}
	return nil
}

func (e *evaluator) stepOutput(t term, id, name string) choices {
	outputs, ok := e.job.outputs[id]
	if !ok { // the step does not run before this one
		return only(t, value{})
	}
	return within(t, outputs(name))
}
