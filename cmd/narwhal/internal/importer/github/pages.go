package github

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// pushPages converts peaceiris/actions-gh-pages, which commits a directory to a branch.
func (a *action) pushPages() {
	a.requireGitHub()
	a.machine.install("git")
	token := a.take("personal_token", "github_token")
	if token == nil {
		a.problem(a.pos, "the step has no token for the push", `set "personal_token" to a secret, and import again`)
	}
	a.export("PAGES_TOKEN", token)
	word := func(name, fallback string) draft.Text { return a.argument(cmp.Or(a.take(name), a.stringAt(fallback))) }
	orphan := a.flag("force_orphan")
	commands := []draft.Text{
		"from=$(cd " + word("publish_dir", "public") + " && pwd)",
		"branch=" + word("publish_branch", "gh-pages"),
		"to=./" + word("destination_dir", "."),
		`cd "$(mktemp -d)" && git init --quiet && git symbolic-ref HEAD "refs/heads/$branch"`,
		"git remote add origin " + githubURL + "/" + word("external_repository", "${{ github.repository }}"),
		`git config credential.helper '!f() { echo username=x-access-token; echo "password=$PAGES_TOKEN"; }; f'`,
		"git config user.name " + word("user_name", "narwhal"),
		"git config user.email " + word("user_email", "narwhal@localhost"),
	}
	if !orphan { // if the fetch fails although the branch exists, the push is rejected
		commands = append(commands, `if git fetch --depth 1 origin "$branch"; then git reset --hard FETCH_HEAD; fi`)
	}
	commands = append(commands, a.copyPages()...)
	message := cmp.Or(a.option("-m", "full_commit_message"),
		" -m "+word("commit_message", "deploy:")+`" $NARWHAL_COMMIT"`)
	a.command(append(commands, "git add --all", "git diff --cached --quiet || git commit --quiet"+message,
		"git push"+choose[draft.Text](orphan, " --force", "")+` origin "$branch"`)...)
}

// copyPages returns the commands that replace the files in $to with those in $from.
func (a *action) copyPages() (commands []draft.Text) {
	if !a.flag("keep_files") {
		commands = append(commands, `git rm -r --quiet --ignore-unmatch "$to"`)
	}
	commands = append(commands, `mkdir -p "$to"`, `tar -c -h -C "$from" --exclude=./.git . | tar -x -C "$to"`)
	for _, pattern := range fields(a.text(cmp.Or(a.take("exclude_assets"), a.stringAt(".github"))), ",") {
		commands = append(commands, `rm -rf "$to"/`+a.glob(pattern))
	}
	if !strings.EqualFold(a.input("enable_jekyll", "disable_nojekyll"), "true") {
		commands = append(commands, "touch .nojekyll")
	}
	if s := a.take("cname"); s != nil {
		commands = append(commands, "cname="+a.argument(s), `[ -e CNAME ] || [ -z "$cname" ] || echo "$cname" >CNAME`)
	}
	return commands
}
