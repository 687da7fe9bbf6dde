package gitlab

// A runner with the shell executor runs jobs on its host, like a node with the process executor. The file does not
// name the executor. The import assumes the shell executor if the runner's tags are on a job that has no image and
// leaves containers running, because only the process executor can run that job.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// usesWorkspace matches a result of dockerCommands whose containers may use the checkout or depend on its path.
var usesWorkspace = lazyregexp.New(`^docker([- ]compose| stack) |` +
	`( -[a-z]*v[ =]?| --volume[ =]|\b(src|source)=)["']?[.$` + "`]")

// runner identifies the runners that the job's tags select. It returns "" if the tags have become no labels, or if
// the job needs a container.
func (j *job) runner() string {
	if j.out.Image != "" || len(j.node.Get("services").Flat()) > 0 || j.node.Get("script").Mentions(kanikoExecutor) {
		return ""
	}
	var labels []string
	for _, label := range j.out.Labels {
		labels = append(labels, label.Name)
	}
	slices.Sort(labels)
	return strings.Join(labels, " ")
}

// chooseExecutor sends the job to a node with the process executor, if its runner has the shell executor.
func (j *job) chooseExecutor() {
	if j.onHost = slices.Contains(j.shellRunners, j.runner()); !j.onHost {
		if j.out.Image == "" {
			j.Note(j.out.Pos,
				`a job without "image" runs in narwhal's default image, not in the runner's image or on its host`)
		}
		return
	}
	j.Note(j.out.Pos, "a job with the tags "+draft.Quote(j.runner())+" leaves containers running, so those without "+
		`"image" run on the host: start a node there with "--executor process --label executor=process"`)
	j.Note(j.out.Pos, "the process executor isolates nothing; its user needs the jobs' tools and access to Docker")
	j.out.Labels = append(j.out.Labels, draft.Pair{Name: "executor", Value: "process"})
	if j.definition("HOME") == nil { // the executor's HOME is temporary; without HOME, bash expands ~ from /etc/passwd
		j.exports = append(j.exports, "unset HOME; export HOME=~")
	}
}

// checkHostContainers reports containers that outlive the job and may need its workspace, which narwhal deletes.
func (j *job) checkHostContainers(commands []string) {
	if leavesContainers(commands) && slices.ContainsFunc(commands, usesWorkspace.MatchString) {
		j.Problem(j.out.Pos,
			"the job leaves containers running that may use its workspace, but narwhal deletes the workspace",
			"copy the files to a fixed directory on the host, and run docker there")
	}
}

// hostPaths replaces the path of the workspace in a container with the directory in which a step starts.
func hostPaths(value draft.Text) draft.Text {
	return draft.Text(strings.ReplaceAll(string(value), draft.Workspace, string(draft.Ref(external+"PWD"))))
}
