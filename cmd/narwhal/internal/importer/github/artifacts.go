package github

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// narwhal restores artifacts at their original paths, whereas GitHub stores them relative to their common directory.
// If the layout matters, an upload therefore copies its files to a directory in staging.
const (
	staging    = "narwhal-artifacts"
	downloaded = "/tmp/artifacts"
)

func (a *action) upload() {
	name := cmp.Or(a.text(a.take("name")), "artifact")
	paths := fields(draft.Text(strings.ReplaceAll(string(a.text(a.take("path"))), workspace+"/", "")), "\n")
	out := draft.Artifact{Name: a.artifactName(name), When: "always"}
	if days := stringOf(draft.Lit(a.input("retention-days"))).number(); days >= 1 && days <= 3650 {
		out.ExpireIn = time.Duration(days) * 24 * time.Hour
	}
	a.ignore("it only affects how the files are stored", "compression-level", "overwrite")
	hidden, required := a.flag("include-hidden-files"), a.input("if-no-files-found") == "error"
	a.allow("archive", "true")
	included, excluded := splitExclusions(paths)
	if included == nil {
		a.problem(a.pos, "the artifact has no paths", `add "path" and import again`)
		return
	}
	root := commonDirectory(included)
	direct := !required && !a.flow.mentions("/download-artifact") && len(a.condition) == 1 &&
		a.condition[0].tests == nil &&
		!slices.ContainsFunc(included, outsideWorkspace)
	if out.Paths, out.Exclude = included, excluded; direct {
		out.When = map[statuses]string{succeeded: "", failed: "on_failure"}[a.scope.statuses&^canceled]
		if a.scope.statuses&^canceled == succeeded|failed {
			out.When = "always"
		}
	} else {
		root = staging + "/" + name
		out.Paths, out.Exclude = []draft.Text{root + "/"}, nil
		a.stage(included, excluded, root, required)
	}
	namesHidden := direct && strings.Contains("/"+string(join(included, "/")), "/.")
	if !hidden && a.major() >= 4 && !namesHidden {
		out.Exclude = append(out.Exclude, draft.Text(path.Join(string(root), "**/.*")))
	}
	a.out.Artifacts = append(a.out.Artifacts, out)
}

func outsideWorkspace(p draft.Text) bool {
	return p[0] == '/' || p[0] == '~' || strings.HasPrefix(string(p), "..")
}

// artifactName returns a valid name that no other artifact of the job has.
func (a *action) artifactName(name draft.Text) draft.Text {
	return draft.Lit(draft.Unique(draft.Slug(name.String(), "artifact"), func(name string) bool {
		return slices.ContainsFunc(a.out.Artifacts,
			func(old draft.Artifact) bool { return old.Name == draft.Lit(name) })
	}))
}

// commonDirectory returns the longest path without wildcards that all patterns start with.
func commonDirectory(patterns []draft.Text) draft.Text {
	common := strings.Split(string(patterns[0]), "/")
	for _, p := range patterns {
		parts := strings.Split(string(p), "/")
		n := 0
		for n < len(common) && n < len(parts) && parts[n] == common[n] && !strings.ContainsAny(parts[n], "*?[") {
			n++
		}
		common = common[:n]
	}
	if len(common) == 1 && common[0] == "" {
		return "/"
	}
	return cmp.Or(draft.Text(strings.Join(common, "/")), ".")
}

// glob returns a shell word in which only wildcards and a leading ~ are expanded.
func (s *step) glob(pattern draft.Text) (out draft.Text) {
	if rest, ok := strings.CutPrefix(string(pattern), "~/"); ok {
		return "~/" + s.glob(draft.Text(rest))
	}
	for rest := string(pattern); rest != ""; {
		i := strings.IndexAny(rest+"*", "*?[]")
		if i > 0 {
			out += s.word(draft.Text(rest[:i]))
		}
		out, rest = out+draft.Text(rest[i:min(i+1, len(rest))]), rest[min(i+1, len(rest)):]
	}
	return out
}

func (a *action) stage(included, excluded []draft.Text, dir draft.Text, required bool) {
	root := commonDirectory(included)
	relative := func(patterns []draft.Text) (words draft.Text) {
		for _, p := range patterns {
			if p == root {
				p = ""
			}
			words += " ./" + a.glob(draft.Text(strings.TrimPrefix(string(p),
				strings.TrimSuffix(string(root), "/")+"/")))
		}
		return words
	}
	from := a.glob(root)
	commands := []draft.Text{`to="$PWD"/` + a.word(dir), `mkdir -p "$to"`,
		"if [ -f " + from + " ]; then cp -L " + from + ` "$to"` + "\n" +
			"elif [ -d " + from + " ]; then (cd " + from + " && for f in" + relative(included) +
			`; do [ ! -e "$f" ] || cp -RL --parents "$f" "$to" || exit; done)` + "\nfi"}
	if slices.Contains(included, ".") {
		commands[2] = `tar -c --exclude=./` + staging + ` --exclude=./.git . | tar -x -C "$to"`
	}
	if excluded != nil {
		commands = append(commands, `(cd "$to" && rm -rf`+relative(excluded)+")")
	}
	if strings.Contains(string(join(slices.Concat(included, excluded), " ")), "**") {
		a.result.Shell, commands = "bash", append([]draft.Text{"shopt -s globstar"}, commands...)
	}
	if required {
		commands = append(commands,
			`[ -n "$(find "$to" -type f)" ] || { echo "the artifact has no files" >&2; exit 1; }`)
	}
	a.command(commands...)
}

func (a *action) downloadArtifact() {
	if !a.download {
		a.download = true
		a.machine.commands = append(a.machine.commands, "mkdir -p "+staging, "mv "+staging+" "+downloaded)
	}
	to := a.glob(cmp.Or(a.text(a.take("path")), "."))
	name, pattern, merge := a.text(a.take("name")), a.text(a.take("pattern")), a.flag("merge-multiple")
	if name != "" {
		own, received := staging+"/"+a.word(name), downloaded+"/"+a.word(name) // this job may have uploaded it
		a.command("mkdir -p "+to, "if [ -d "+own+" ]; then cp -R "+own+"/. "+to+"; else cp -R "+received+"/. "+to+
			"; fi")
		return
	}
	if strings.ContainsAny(string(pattern), "{!") {
		a.problem(a.pos, "the pattern of artifacts has braces or an exclusion", "use a pattern with *")
	}
	commands := []draft.Text{"mkdir -p " + to, "set -- " + downloaded + "/" + a.glob(cmp.Or(pattern, "*"))}
	if !merge && a.major() >= 5 { // a single artifact gets no directory of its own
		commands = append(commands, `[ $# -gt 1 ] || set -- "$1/."`)
	}
	from := choose[draft.Text](merge, `"$d"/.`, `"$d"`)
	a.command(append(commands, `for d; do [ ! -d "$d" ] || cp -R `+from+" "+to+"; done")...)
}

// needArtifacts adds the indirect dependencies that have artifacts, because a job receives only those of its needs.
func (j *job) needArtifacts() {
	var names []string
	for _, need := range j.out.Needs {
		names = append(names, need.Job)
	}
	for i, direct := 0, len(names); i < len(names); i++ {
		other := j.flow.out.Job(names[i])
		for _, need := range other.Needs {
			if !slices.Contains(names, need.Job) {
				names = append(names, need.Job)
			}
		}
		if i >= direct && other.Artifacts != nil {
			j.out.Needs = append(j.out.Needs, draft.Need{Job: other.Name, Optional: true})
			for id, tolerated := range j.gate.tolerated {
				if tolerated && slices.Contains(j.flow.converted[id], other) {
					j.problem(j.in.Pos, "the job gets the artifacts of "+draft.Quote(id)+" only if it needs that job, "+
						"but it also runs after that job's failure", draft.TestAnOutput)
				}
			}
		}
	}
}

func splitExclusions(paths []draft.Text) (included, excluded []draft.Text) {
	for _, p := range paths {
		if rest, ok := strings.CutPrefix(string(p), "!"); ok {
			excluded = append(excluded, draft.Text(path.Clean(rest)))
		} else {
			included = append(included, draft.Text(path.Clean(string(p))))
		}
	}
	return included, excluded
}
