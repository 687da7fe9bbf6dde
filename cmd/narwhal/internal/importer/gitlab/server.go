package gitlab

// This file converts the variables that describe GitLab's own services. The user sets a few of them as variables and
// secrets of the repository, and the others are derived from those.

import (
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// serverVariable returns a variable of GitLab's server or registry, or false if name is not one.
func (s *scope) serverVariable(at draft.Pos, name string) (draft.Text, bool) {
	setting := func(name, example string) draft.Text { return s.values.Required(s.Report, at, name, example) }
	server := func() draft.Text { return setting("CI_SERVER_URL", "https://gitlab.com") }
	var script draft.Text
	switch name {
	case "CI_JOB_TOKEN", "CI_BUILD_TOKEN", "CI_REGISTRY_PASSWORD", "CI_DEPLOY_PASSWORD":
		s.Note(at, "GitLab no longer provides "+name+"; store an access token or a deploy token in that secret")
		return draft.Ref(external + name), true
	case "CI_REGISTRY":
		script = "echo " + setting(name, "registry.gitlab.com")
	case "CI_REGISTRY_IMAGE":
		script = "echo " + setting("CI_REGISTRY", "registry.gitlab.com") + `/"$NARWHAL_REPO" | tr A-Z a-z`
	case "CI_REGISTRY_USER", "CI_DEPLOY_USER":
		script = "echo " + setting(name, "USER")
	case "CI_PROJECT_ID":
		script = "echo " + setting(name, "NUMBER")
	case "CI_SERVER_URL":
		script = "echo " + server()
	case "CI_SERVER_HOST":
		script = "echo " + server() + ` | sed 's,.*://,,; s,[:/].*,,'`
	case "CI_API_V4_URL":
		script = "echo " + server() + "/api/v4"
	case "CI_PROJECT_URL":
		script = "echo " + server() + `/"$NARWHAL_REPO"`
	default:
		return "", false
	}
	return s.values.Add(name, script), true
}

var jobTokenParameter = lazyregexp.New(`(?i)job-token\b|\bjob_token=\$|trigger/pipeline`)

// checkJobToken reports a command that sends CI_JOB_TOKEN where GitLab's API rejects an access token.
func (j *job) checkJobToken(command *source.Node) {
	if found := jobTokenParameter.FindStringIndex(command.Value); found != nil && command.Mentions("CI_JOB_TOKEN") {
		j.Problem(command.PosAt(found[0]), "this request needs the token of a running GitLab job",
			"send an access token in the header PRIVATE-TOKEN, or use a trigger token")
	}
}
