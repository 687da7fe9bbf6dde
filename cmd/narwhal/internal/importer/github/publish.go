package github

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

func (a *action) publishToPyPI() {
	password := a.take("password")
	if password == nil {
		a.problem(a.pos, "trusted publishing needs an OpenID Connect token, and narwhal issues none",
			`set "password" to a secret with an API token, and import again`)
	}
	a.ignore("it only affects the log", "verbose", "print-hash", "print_hash")
	a.allow("attestations", "false")
	a.export("TWINE_USERNAME", cmp.Or(a.take("user"), a.stringAt("__token__")))
	a.export("TWINE_PASSWORD", password)
	a.export("TWINE_REPOSITORY_URL", a.take("repository-url", "repository_url"))
	files := a.argument(cmp.Or(a.take("packages-dir", "packages_dir"), a.stringAt("dist"))) + "/*"
	check := choose(a.input("verify-metadata", "verify_metadata") == "false", "", "twine check "+files+"\n")
	skip := a.switchFor("--skip-existing", "skip-existing", "skip_existing")
	a.pythonTool("twine", "", check+"twine upload"+skip+" "+files)
}

func (a *action) goreleaser() {
	a.machine.need("go")
	a.machine.need("goreleaser")
	a.machine.install("git")
	a.allow("distribution", "goreleaser")
	if a.flow.mentions("docker/login-action") { // the release probably pushes images
		a.inspect("docker")
	}
	const lastV1 = "v1.26.2"
	switch s := a.take("version"); strings.NewReplacer(" ", "", "v", "").Replace(a.literal(s)) {
	case "", "latest":
		a.machine.versions["goreleaser"] = choose[draft.Text](a.major() < 6, lastV1, "latest")
	case "~>2":
		a.machine.versions["goreleaser"] = "latest"
	case "~>1":
		a.machine.versions["goreleaser"] = lastV1
	default:
		a.useVersion("goreleaser", s)
	}
	a.result.Workdir = a.text(a.take("workdir"))
	if args := a.arguments("args"); !a.flag("install-only") {
		a.requireGitHub()
		a.command("git config remote.origin.url "+githubURL+`/"$NARWHAL_REPO"`, "goreleaser"+args)
	}
}

// githubRelease creates or updates a release with GitHub's CLI, and uploads its files.
func (a *action) githubRelease() {
	a.requireGitHub()
	a.machine.install("gh")
	a.result.Env.Set("GH_REPO", ref(repoVariable))
	if _, ok := a.lookup("GITHUB_TOKEN"); !ok || a.unread["token"] != nil {
		a.export("GH_TOKEN", cmp.Or(a.take("token"), a.stringAt("${{ github.token }}")))
	}
	tag := draft.Text(`"${NARWHAL_TAG:?a release needs a tag}"`)
	if s := a.take("tag_name"); s != nil {
		tag = a.argument(s)
	}
	options := a.option("--title", "name") + cmp.Or(a.option("--notes-file", "body_path"), a.option("--notes", "body"))
	for _, name := range []string{"draft", "prerelease"} {
		if s := a.take(name); s != nil {
			options += " --" + draft.Lit(name) + "=" + a.argument(s)
		}
	}
	update := choose(options == "", "true", `gh release edit "$tag"`+options)
	create := `gh release create "$tag"` + options + a.option("--target", "target_commitish") +
		a.switchFor("--generate-notes", "generate_release_notes")
	unmatched := choose[draft.Text](a.flag("fail_on_unmatched_files"), "exit 1", "continue")
	commands := []draft.Text{"tag=" + tag,
		`if gh release view "$tag" >/dev/null 2>&1; then ` + update + "\nelse " + create + "\nfi"}
	if s := a.take("files"); s != nil {
		commands = append(commands, "patterns="+a.argument(s), "shopt -s globstar", `IFS=$',\n'`,
			`for file in $(tr , '\n' <<<"$patterns" | sed 's/^ *//; s/ *$//'); do`+"\n"+
				`  [ -e "$file" ] || { echo "no file matches $file" >&2; `+unmatched+"; }\n"+
				`  [ -d "$file" ] || gh release upload --clobber "$tag" "$file"`+"\ndone")
	}
	a.result.Shell = "bash"
	a.command(commands...)
}
