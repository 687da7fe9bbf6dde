package github

import (
	"cmp"
	"path"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

func (a *action) checkout() {
	a.ignore("each job has a new, complete workspace", "clean", "show-progress", "filter", "set-safe-directory")
	if s := a.take("repository"); s != nil {
		if repo, _ := a.values(s).single(); repo != ref(repoVariable) {
			a.checkoutOther(s)
			return
		}
	}
	clone := draft.Clone{Depth: a.fetchDepth(), LFS: a.flag("lfs"), Submodules: a.submodules(),
		Merge: a.flow.onGitHub() && a.scope.events&onPullRequest != 0}
	if s := a.take("ref"); s != nil {
		for _, c := range a.values(s) {
			switch c.text {
			case "", ref(refVariable), ref("NARWHAL_BRANCH") + ref("NARWHAL_TAG"):
			case ref("NARWHAL_COMMIT"), ref("NARWHAL_SOURCE_BRANCH"):
				clone.Merge = clone.Merge && !strings.Contains(s.Value, "head")
			default:
				a.unsupported(s, "ref")
			}
		}
	}
	if dir := path.Clean(a.input("path")); dir != "." {
		a.command("mkdir .checkout", "find . -mindepth 1 -maxdepth 1 ! -name .checkout -exec mv {} .checkout ';'",
			"mkdir -p "+a.word(draft.Lit(path.Dir(dir))), "mv .checkout "+a.word(draft.Lit(dir)))
	}
	if !a.out.Clone.Skip && (a.out.Clone != clone || a.result.Commands != nil) || a.otherCheckout {
		a.problem(a.pos, "the job has several different checkouts", "run git in a command")
	}
	a.ignore("the node fetches the repository with its own credentials",
		"token", "ssh-key", "ssh-known-hosts", "ssh-strict", "ssh-user", "persist-credentials")
	a.out.Clone = clone
}

// fetchDepth returns the number of commits to fetch, or 0 for the full history.
func (a *action) fetchDepth() int {
	depth, tags := cmp.Or(a.input("fetch-depth"), "1"), a.flag("fetch-tags")
	return choose(tags, 0, max(int(stringOf(draft.Lit(depth)).number()), 0))
}

func (a *action) submodules() bool {
	mode := strings.ToLower(a.input("submodules"))
	return mode == "true" || mode == "recursive"
}

// checkoutOther fetches another public repository into a subdirectory.
func (a *action) checkoutOther(repository *actionlint.String) {
	a.requireGitHub()
	a.machine.install("git")
	a.otherCheckout = true
	a.ignore("a public repository needs no credentials", "persist-credentials")
	dir := a.take("path")
	if dir == nil {
		a.unsupported(repository, "repository")
	}
	depth := a.fetchDepth()
	revision := a.argument(cmp.Or(a.take("ref"), a.stringAt("HEAD")))
	to := a.argument(dir)
	commands := []draft.Text{"git init --quiet " + to, "cd " + to,
		"git remote add origin " + githubURL + "/" + a.argument(repository),
		"git fetch " + choose(depth == 0, "--tags", "--depth "+numberOf(float64(depth)).text) + " origin " + revision,
		"git checkout --quiet FETCH_HEAD"}
	if a.submodules() {
		commands = append(commands, "git submodule update --init --recursive")
	}
	a.command(commands...)
}
