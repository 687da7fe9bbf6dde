package executor

import (
	"cmp"
	"maps"
	"net/url"
	"path"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/codepr/narwhal/fsm"
)

// droneNames maps Woodpecker's variables to those of Drone that have the same value. Drone's older CI_ names were also
// Woodpecker's before version 1.0.
var droneNames = [][]string{
	{"CI_WORKSPACE", "DRONE_WORKSPACE"},
	{"CI_MACHINE", "DRONE_MACHINE", "DRONE_STAGE_MACHINE"},
	{"CI_SYSTEM_HOST", "DRONE_SYSTEM_HOST", "DRONE_SYSTEM_HOSTNAME"},
	{"CI_REPO", "DRONE_REPO"},
	{"CI_REPO_OWNER", "DRONE_REPO_OWNER", "DRONE_REPO_NAMESPACE"},
	{"CI_REPO_NAME", "DRONE_REPO_NAME"},
	{"CI_REPO_URL", "DRONE_REPO_LINK", "CI_REPO_LINK"},
	{"CI_REPO_CLONE_URL", "DRONE_REMOTE_URL", "DRONE_GIT_HTTP_URL", "CI_REPO_REMOTE", "CI_REMOTE_URL"},
	{"CI_REPO_CLONE_SSH_URL", "DRONE_GIT_SSH_URL"},
	{"CI_REPO_DEFAULT_BRANCH", "DRONE_REPO_BRANCH"},
	{"CI_PIPELINE_NUMBER", "DRONE_BUILD_NUMBER", "CI_BUILD_NUMBER"},
	{"CI_PIPELINE_PARENT", "DRONE_BUILD_PARENT"},
	{"CI_PIPELINE_EVENT", "DRONE_BUILD_EVENT", "CI_BUILD_EVENT"},
	{"CI_PIPELINE_URL", "DRONE_BUILD_LINK", "CI_BUILD_LINK"},
	{"CI_PIPELINE_FORGE_URL", "DRONE_COMMIT_LINK"},
	{"CI_PIPELINE_CREATED", "DRONE_BUILD_CREATED", "CI_BUILD_CREATED"},
	{"CI_PIPELINE_STARTED", "DRONE_BUILD_STARTED", "DRONE_STAGE_STARTED", "CI_BUILD_STARTED"},
	{"CI_PIPELINE_DEPLOY_TARGET", "DRONE_DEPLOY_TO"},
	{"CI_WORKFLOW_NAME", "DRONE_STAGE_NAME"},
	{"CI_WORKFLOW_NUMBER", "DRONE_STAGE_NUMBER"},
	{"CI_STEP_NAME", "DRONE_STEP_NAME"},
	{"CI_STEP_NUMBER", "DRONE_STEP_NUMBER"},
	{"CI_COMMIT_SHA", "DRONE_COMMIT", "DRONE_COMMIT_SHA", "DRONE_COMMIT_AFTER"},
	{"CI_PREV_COMMIT_SHA", "DRONE_COMMIT_BEFORE"},
	{"CI_COMMIT_REF", "DRONE_COMMIT_REF"},
	{"CI_COMMIT_BRANCH", "DRONE_BRANCH", "DRONE_COMMIT_BRANCH", "DRONE_TARGET_BRANCH"},
	{"CI_COMMIT_TAG", "DRONE_TAG"},
	{"CI_COMMIT_PULL_REQUEST", "DRONE_PULL_REQUEST"},
	{"CI_COMMIT_MESSAGE", "DRONE_COMMIT_MESSAGE"},
	{"CI_COMMIT_AUTHOR", "DRONE_COMMIT_AUTHOR", "DRONE_COMMIT_AUTHOR_NAME", "CI_COMMIT_AUTHOR_NAME"},
}

// pluginVariables returns the variables that Woodpecker and Drone would give to step i, except those that depend on
// when it starts. A variable without a value is omitted, because plugins fail to parse an empty number.
func pluginVariables(t Task, i int) map[string]string {
	env := woodpeckerVariables(t, i)
	maps.Copy(env, commitVariables(t))
	maps.Copy(env, remoteVariables(t.Work.Commit))
	for _, names := range droneNames {
		for _, name := range names[1:] {
			env[name] = env[names[0]]
		}
	}
	c := t.Work.Commit
	protocol, _, _ := strings.Cut(env["CI_SYSTEM_URL"], "://")
	maps.Copy(env, map[string]string{
		"DRONE": "true", "DRONE_REPO_SCM": "git", "DRONE_SYSTEM_PROTO": protocol,
		"DRONE_STAGE_KIND": "pipeline", "DRONE_STAGE_TYPE": "docker",
		"DRONE_STAGE_OS": runtime.GOOS, "DRONE_STAGE_ARCH": runtime.GOARCH,
		"DRONE_SOURCE_BRANCH": cmp.Or(c.SourceBranch, c.Branch()),
		// The plugin plugins/manifest requires this number, so Woodpecker sets it.
		"PULLREQUEST_DRONE_PULL_REQUEST": strconv.Itoa(c.PullRequest),
	})
	if c.Event == fsm.EventManual {
		env["DRONE_BUILD_EVENT"] = "custom"
	}
	maps.Copy(env, semverVariables(c.Tag()))
	maps.DeleteFunc(env, func(_, value string) bool { return value == "" })
	return env
}

// woodpeckerVariables describes the system, the build and step i. Plugins detect the convention by the system's name.
func woodpeckerVariables(t Task, i int) map[string]string {
	build := strconv.FormatUint(uint64(t.Ref.Job.Build), 10)
	created := strconv.FormatInt(cmp.Or(t.Work.Build.CreatedAt, time.Now()).Unix(), 10)
	env := map[string]string{
		"CI": "woodpecker", "CI_SYSTEM_NAME": "woodpecker", "CI_SYSTEM_PLATFORM": runtime.GOOS + "/" + runtime.GOARCH,
		"CI_WORKSPACE": containerWorkspace, "CI_MACHINE": cmp.Or(t.Env["NARWHAL_NODE"], string(t.Node)),
		"CI_PIPELINE_NUMBER": build, "CI_PIPELINE_PARENT": "0", "CI_PIPELINE_EVENT": string(t.Work.Commit.Event),
		"CI_PIPELINE_CREATED": created, "CI_PIPELINE_STARTED": created,
		"CI_PIPELINE_DEPLOY_TARGET": t.Work.Spec.Environment,
		"CI_WORKFLOW_NAME":          t.Work.Name, "CI_WORKFLOW_NUMBER": strconv.Itoa(int(t.Ref.Job.Seq)),
		"CI_STEP_NAME": t.Work.Spec.Steps[i].Name, "CI_STEP_NUMBER": strconv.Itoa(i + 1), "CI_STEP_TYPE": "plugin",
	}
	if t.Work.Commit.Event == fsm.EventSchedule {
		env["CI_PIPELINE_EVENT"] = "cron"
	}
	if system, err := url.Parse(strings.TrimSuffix(t.Env["NARWHAL_URL"], "/")); err == nil && system.Host != "" {
		env["CI_SYSTEM_URL"], env["CI_SYSTEM_HOST"] = system.String(), system.Host
		env["CI_PIPELINE_URL"] = system.JoinPath("builds", build).String()
		env["CI_STEP_URL"] = system.JoinPath("jobs", t.Ref.Job.String(), "log").String()
	}
	return env
}

// commitVariables describes the repository and the commit.
func commitVariables(t Task) map[string]string {
	c := t.Work.Commit
	owner, name := path.Split(c.Repo)
	env := map[string]string{
		"CI_REPO": c.Repo, "CI_REPO_OWNER": strings.TrimSuffix(owner, "/"), "CI_REPO_NAME": name,
		"CI_REPO_DEFAULT_BRANCH": t.Work.Build.DefaultBranch, "CI_FORGE_TYPE": c.Forge,
		"CI_COMMIT_SHA": c.SHA, "CI_COMMIT_REF": c.Ref, "CI_COMMIT_BRANCH": c.Branch(), "CI_COMMIT_TAG": c.Tag(),
		"CI_COMMIT_MESSAGE": c.Message, "CI_COMMIT_AUTHOR": c.Author, "CI_PIPELINE_AUTHOR": c.Author,
		"CI_PREV_COMMIT_SHA": t.Work.Build.PreviousCommit,
	}
	if c.Event == fsm.EventPullRequest {
		env["CI_COMMIT_BRANCH"], env["CI_COMMIT_TARGET_BRANCH"] = c.Base, c.Base
		env["CI_COMMIT_SOURCE_BRANCH"], env["CI_COMMIT_PULL_REQUEST"] = c.SourceBranch, pullRequest(c)
		env["CI_COMMIT_REFSPEC"], env["DRONE_PULL_REQUEST_TITLE"] = c.SourceBranch+":"+c.Base, c.Message
	}
	return env
}

// remoteVariables derives the forge's URLs from the clone URL. For an SSH remote, it assumes HTTPS on the same host.
func remoteVariables(c fsm.Commit) map[string]string {
	env, clone := make(map[string]string), c.CloneURL
	if host, repo, ok := strings.Cut(clone, ":"); ok && !strings.HasPrefix(repo, "//") { // user@host:path
		clone = "ssh://" + host + "/" + strings.TrimPrefix(repo, "/")
	}
	web, err := url.Parse(clone)
	switch {
	case err == nil && web.Scheme == "ssh":
		env["CI_REPO_CLONE_SSH_URL"] = c.CloneURL
		web.Scheme, web.Host = "https", strings.TrimSuffix(web.Host, ":"+web.Port())
	case err != nil || web.Scheme != "http" && web.Scheme != "https":
		return map[string]string{"CI_REPO_CLONE_URL": c.CloneURL}
	}
	web.User = nil
	page := strings.TrimSuffix(strings.TrimSuffix(web.String(), "/"), ".git")
	env["CI_REPO_CLONE_URL"], env["CI_REPO_URL"] = web.String(), page
	forge, hasRepo := strings.CutSuffix(page, "/"+c.Repo)
	if !hasRepo {
		forge = web.Scheme + "://" + web.Host
	}
	env["CI_FORGE_URL"], env["CI_PIPELINE_FORGE_URL"] = forge, page+"/commit/"+c.SHA
	switch {
	case c.PullRequest != 0 && c.Forge == "gitlab":
		env["CI_PIPELINE_FORGE_URL"] = page + "/-/merge_requests/" + pullRequest(c)
	case c.PullRequest != 0 && c.Forge == "github":
		env["CI_PIPELINE_FORGE_URL"] = page + "/pull/" + pullRequest(c)
	case c.PullRequest != 0 && c.Forge != "":
		env["CI_PIPELINE_FORGE_URL"] = page + "/pulls/" + pullRequest(c)
	}
	return env
}

// semverVariables returns Drone's variables for a tag that is a semantic version, with or without a leading "v".
func semverVariables(tag string) map[string]string {
	if tag == "" {
		return nil
	}
	version := "v" + strings.TrimPrefix(tag, "v")
	prerelease, build := semver.Prerelease(version), semver.Build(version)
	if semver.Canonical(version)+build != version {
		return map[string]string{"DRONE_SEMVER_ERROR": tag + " is not a semantic version"}
	}
	short := strings.TrimSuffix(version[1:], prerelease+build)
	numbers := strings.Split(short, ".")
	return map[string]string{
		"DRONE_SEMVER": version[1:], "DRONE_SEMVER_SHORT": short,
		"DRONE_SEMVER_MAJOR": numbers[0], "DRONE_SEMVER_MINOR": numbers[1], "DRONE_SEMVER_PATCH": numbers[2],
		"DRONE_SEMVER_PRERELEASE": strings.TrimPrefix(prerelease, "-"), "DRONE_SEMVER_BUILD": strings.TrimPrefix(build, "+"),
	}
}
