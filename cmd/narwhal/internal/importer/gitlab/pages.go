package gitlab

// narwhal hosts no sites, and GitLab Pages accepts a site only from a job of GitLab CI. The converted pipeline builds
// the site, and pushes it to a branch whose own GitLab CI file only unpacks it. The site therefore keeps its URL.

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const (
	pagesBranch = "narwhal-pages"
	pagesSecret = "GITLAB_PAGES_TOKEN"
)

// pages converts a job that builds a site for GitLab Pages. As in GitLab, the job saves the site as an artifact, and
// a second job publishes it.
func (j *job) pages(f *source.Fields) {
	pages := f.Take("pages")
	if j.jobName != "pages" && pages.IsNull() || pages.Text() == "false" {
		return
	}
	dir := cmp.Or(append(j.paths(cmp.Or(f.Take("publish"), pages.Get("publish"))), "public")...)
	if j.out.Artifacts == nil {
		j.out.Artifacts = []draft.Artifact{{}}
	}
	if a := &j.out.Artifacts[0]; !slices.Contains(a.Paths, dir) {
		a.Paths = append(a.Paths, dir)
	}
	deploy := j.pipeline.AddJob(j.out.Name+"-deploy", j.out.Pos)
	deploy.Needs, deploy.Clone = []draft.Need{{Job: j.out.Name}}, draft.Clone{Skip: true}
	deploy.Image, deploy.Secrets, deploy.AllowFailure = "alpine", []string{pagesSecret}, j.out.AllowFailure
	deploy.Concurrency.Group = draft.Ref("NARWHAL_REPO") + "/" + pagesBranch
	deploy.Concurrency.CancelInProgress = "true" // an older push must not replace the site of a newer one
	j.checkPages(pages, source.Reader{Report: &deploy.Report})
	deploy.Note(deploy.Pos, "GitLab still hosts the site: a job force-pushes it to the branch "+pagesBranch+
		" and waits for GitLab's pipeline there, so the project needs CI/CD and a runner for untagged jobs")
	deploy.Note(deploy.Pos, "store a GitLab access token with the scopes write_repository and read_api in the secret "+
		pagesSecret+"; to host the site elsewhere, replace the step that uses it")
	step := deploy.AddStep("publish")
	step.Dependencies = []draft.Text{"git", "curl"}
	server := j.values.Required(&deploy.Report, deploy.Pos, "CI_SERVER_URL", "https://gitlab.com")
	step.Commands = slices.Concat([]draft.Text{"server=" + server}, pushSite(dir), awaitPagesPipeline())
}

// checkPages reports the settings with which the converted job would publish a different site than GitLab.
func (j *job) checkPages(pages *source.Node, r source.Reader) {
	if pages.Is(source.Map) {
		f := r.Fields(pages)
		f.Take("publish")
		f.Reject(`add it to the GitLab CI file that the step "publish" writes`, "path_prefix", "expire_in")
		f.Close()
	} else {
		r.Bool(pages)
	}
	if j.parallel > 1 || j.axes != nil {
		r.Problem(j.out.Pos, "several parallel jobs publish GitLab Pages", "build the site in one job")
	}
	if when := j.out.Artifacts[0].When; j.variant.allowFailure && when != "" && when != "on_success" {
		r.Problem(j.out.Pos, "the site would also be published after the job has failed",
			`remove "when" from the job's artifacts`)
	}
}

// pushSite returns the commands that replace pagesBranch with one commit. The site is an archive, so that its own
// .gitignore, .gitattributes and .git have no effect.
func pushSite(dir draft.Text) []draft.Text {
	return []draft.Text{
		"branch=$(mktemp -d)",
		`tar -c -z -f "$branch/site.tar.gz" -C ` + dir.DoubleQuoted() + " .",
		`cd "$branch"`,
		"cat >.gitlab-ci.yml <<'END'\n" +
			"pages:\n" +
			"  image: alpine\n" +
			"  script: [mkdir public, tar -x -z -f site.tar.gz -C public]\n" +
			"  artifacts: {paths: [public]}\n" +
			"END",
		"git init --quiet && git add --all",
		"git -c user.name=narwhal -c user.email=narwhal@localhost commit --quiet " +
			`-m "Publish the site of $NARWHAL_COMMIT [skip narwhal]"`,
		`git config credential.helper '!f() { echo username=narwhal; echo "password=$` + pagesSecret + `"; }; f'`,
		`git push --force "$server/$NARWHAL_REPO.git" HEAD:refs/heads/` + pagesBranch,
	}
}

// awaitPagesPipeline returns the commands that wait for GitLab's pipeline of the commit, and fail unless it passes.
func awaitPagesPipeline() []draft.Text {
	return []draft.Text{
		`project=$(echo "$NARWHAL_REPO" | sed 's,/,%2F,g')`,
		`url="$server/api/v4/projects/$project/pipelines?source=push&per_page=1&sha=$(git rev-parse HEAD)"`,
		"while sleep 5; do\n" +
			`  echo "PRIVATE-TOKEN: $` + pagesSecret + `" | curl -fsS --retry 5 -H @- -o response.json "$url"` + "\n" +
			`  status=$(sed -n 's/.*"status": *"\([a-z_]*\)".*/\1/p' response.json)` + "\n" +
			`  echo "GitLab's pipeline for ` + pagesBranch + `: ${status:-not created}"` + "\n" +
			"  case $status in success) break ;; failed | canceled | skipped) exit 1 ;; esac\n" +
			"done",
	}
}
