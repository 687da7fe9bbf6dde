package e2e

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/image"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/pipeline"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files; review the diff afterwards")

const (
	examplesGolden  = "testdata/examples.txt" // the expected result of each example
	stubsFile       = "testdata/shop.txtar"   // stubs of the programs that the examples call
	stubImagePrefix = "narwhal/examples/"     // prepended to the examples' image names
)

// TestExamples builds the pipelines of the documentation that need no other service in containers, and compares the job
// results and step output with examplesGolden. The images are stubs, whose programs print how they were called.
func TestExamples(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{
		"--label", "zone=dmz", "--cpu", "8", "--memory", "16Gi", "--warm", "0", "--default-image", stubImagePrefix + "ubuntu",
	}})
	c := anyNode(t, tc)
	for _, name := range []string{"NPM_TOKEN", "DEPLOY_KEY", "DEPLOY_TOKEN", "CHAT_URL"} {
		must(t, c.SetSecret(deadline(t, waitTimeout), "", name, "the "+name))
	}
	image, repoFiles := stubFiles(t)
	all := append(examples(t), initExamples(t)...)
	e.tagStubImages(t, e.deriveImage(t, debianImage, image, `CMD ["listen"]`), all)
	for _, x := range all {
		x.start(t, tc, repoFiles)
	}
	var transcript strings.Builder
	for _, x := range all {
		fmt.Fprintf(&transcript, "## %s\n%s\n", x.title, x.finish(t, c))
	}
	if *rewrite {
		must(t, os.WriteFile(examplesGolden, []byte(transcript.String()), 0o644))
	}
	golden := strings.SplitAfter(document(t, "e2e/"+examplesGolden), "\n\n")
	for _, part := range strings.SplitAfter(transcript.String(), "\n\n") {
		if !slices.Contains(golden, part) {
			t.Errorf("this result is missing from %s or differs; update it with -rewrite:\n%s", examplesGolden, part)
		}
	}
}

// example is a pipeline from the documentation and its build.
type example struct {
	title string // page, heading and position under the heading
	file  string
	files map[string]string // extra files in its repository
	build fsm.BuildID
}

var (
	heading  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	imageKey = regexp.MustCompile(`\bimage: ("?)`)
	readyMap = regexp.MustCompile(`(\bready: \{.*?)(, timeout: \w+)?\}`)
)

func examples(t *testing.T) (all []*example) {
	for _, page := range []string{
		"docs/pipeline.md", "docs/migrating.md", "docs/first-build.md", "docs/outputs.md", "docs/checkpoints.md", "README.md",
	} {
		all = append(all, parseExamples(page, document(t, page))...)
	}
	return all
}

func parseExamples(name, text string) (all []*example) {
	count := make(map[string]int)
	for _, m := range fence.FindAllStringSubmatchIndex(text, -1) {
		if text[m[2]:m[3]] != "yaml" {
			continue
		}
		headings := heading.FindAllStringSubmatch(fence.ReplaceAllString(text[:m[0]], ""), -1)
		title := strings.ReplaceAll(headings[len(headings)-1][1], "`", "")
		count[title]++
		all = append(all, &example{
			title: fmt.Sprintf("%s, %s, %d", name, title, count[title]),
			file:  withStubImages(text[m[4]:m[5]]),
		})
	}
	return all
}

// withStubImages rewrites a pipeline to use the stub images. It also extends the readiness timeouts, because the
// services of all examples start at the same time.
func withStubImages(file string) string {
	return readyMap.ReplaceAllString(imageKey.ReplaceAllString(file, "image: ${1}"+stubImagePrefix), "${1}, timeout: 10m}")
}

// initExamples returns the pipelines that `narwhal init` generates for several kinds of repository.
func initExamples(t *testing.T) (all []*example) {
	t.Helper()
	for _, kind := range []string{"go", "npm", "python-pip", "rust", "make", "shell"} {
		script, err := txtar.ParseFile("../pipeline/sketch/testdata/" + kind + ".txt")
		must(t, err)
		dir, files := t.TempDir(), make(map[string]string)
		for _, f := range script.Files {
			if f.Name != "WANT narwhal.yml" {
				files[f.Name] = string(f.Data)
				must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, f.Name)), 0o755))
				must(t, os.WriteFile(filepath.Join(dir, f.Name), f.Data, 0o644))
			}
		}
		if _, stderr, code := cli(t, nil, "init", "-C", dir); code != 0 {
			t.Fatalf("narwhal init for %s: %s", kind, stderr)
		}
		generated, err := os.ReadFile(filepath.Join(dir, "narwhal.yml"))
		must(t, err)
		all = append(all, &example{title: "narwhal init, " + kind, file: withStubImages(string(generated)), files: files})
	}
	return all
}

// inputs parses the example and returns a value for each required input.
func (x *example) inputs(t *testing.T) (file *pipeline.File, values map[string]string) {
	t.Helper()
	file, err := pipeline.Read(x.title, []byte(x.file), pipeline.Options{DefaultImage: stubImagePrefix + "ubuntu"})
	must(t, err)
	values = make(map[string]string)
	for _, in := range file.Inputs {
		if in.Required {
			values[in.Name] = "because"
		}
	}
	return file, values
}

// tagStubImages tags the stub image with every image name that the examples use.
func (e engine) tagStubImages(t *testing.T, stubImage string, all []*example) {
	t.Helper()
	names := make(map[string]bool)
	for _, x := range all {
		file, values := x.inputs(t)
		p, err := file.Plan(pipeline.Facts{
			Repo: "acme/api", Ref: "refs/heads/main", Branch: "main", Event: "manual", Inputs: values,
		})
		must(t, err)
		for _, j := range p.Jobs {
			names[j.Image] = true
			for _, s := range j.Steps {
				names[s.Image] = true
			}
			for _, s := range j.Services {
				names[s.Image] = true
			}
		}
	}
	// The name of an image that refers to an output is not known yet. Another example must use the same image.
	maps.DeleteFunc(names, func(name string, _ bool) bool { return name == "" || strings.Contains(name, "${") })
	for name := range names {
		must(t, e.api.ImageTag(deadline(t, waitTimeout), stubImage, name))
		t.Cleanup(func() {
			if _, err := e.api.ImageRemove(context.Background(), name, image.RemoveOptions{}); err != nil {
				t.Error(err)
			}
		})
	}
}

// stubFiles returns the files of the stub image and the files that every example's repository has.
func stubFiles(t *testing.T) (image, repoFiles map[string]string) {
	t.Helper()
	script, err := txtar.ParseFile(stubsFile)
	must(t, err)
	image, repoFiles = make(map[string]string), make(map[string]string)
	for _, f := range script.Files {
		if name, ok := strings.CutPrefix(f.Name, "image/"); ok {
			image[name] = string(f.Data)
		} else {
			repoFiles[strings.TrimPrefix(f.Name, "shop/")] = string(f.Data)
		}
	}
	return image, repoFiles
}

// start creates a repository for the example and starts a build. The examples of inputs and schedules get a manual
// build; the others get a push.
func (x *example) start(t *testing.T, tc *testcluster.Cluster, repoFiles map[string]string) {
	t.Helper()
	r := repository(t)
	r.Name = "acme/" + strings.Trim(nonSlugChars.ReplaceAllString(strings.ToLower(x.title), "-"), "-")
	files := map[string]string{"narwhal.yml": x.file}
	maps.Copy(files, x.files)
	maps.Copy(files, repoFiles)
	_, err := r.Commit("all", files)
	must(t, err)
	_, err = r.Git("update-index", "--chmod=+x", "deploy.sh", "integration.sh", "report.sh", "server.sh", "notify.sh")
	must(t, err)
	_, err = r.Git("commit", "--quiet", "--message", "scripts")
	must(t, err)
	sha, err := r.Git("rev-parse", "HEAD")
	must(t, err)
	if strings.Contains(x.file, "environment:") {
		c, ctx := anyNode(t, tc), deadline(t, waitTimeout)
		_, err = c.AddRepo(ctx, api.NewRepo{Name: r.Name, CloneURL: r.URL()})
		must(t, err)
		_, err = c.SetEnvironment(ctx, r.Name, "production", api.EnvironmentChange{Approvers: []string{"admin"}})
		must(t, err)
	}
	if strings.Contains(x.title, ", inputs,") || strings.Contains(x.title, ", schedule,") {
		_, values := x.inputs(t)
		request := api.NewBuild{Repo: r.Name, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main", Inputs: values}
		b, err := anyNode(t, tc).CreateBuild(deadline(t, waitTimeout), request, client.NewKey())
		must(t, err)
		x.build = b.ID
		return
	}
	x.build = postCommit(t, tc, r, fmt.Sprintf(
		`{"repo":%q,"clone_url":%q,"commit":%q,"ref":"refs/heads/main","event":"push"}`, r.Name, r.URL(), sha))
}

// finish follows the build to its end, approves all manual jobs and steps, and returns a transcript.
func (x *example) finish(t *testing.T, c *client.Client) string {
	t.Helper()
	var b api.Build
	approved := make(map[string]bool)
	approve := func(key string, do func() (api.Job, error)) {
		if !approved[key] {
			_, err := do()
			must(t, err)
		}
		approved[key] = true
	}
	must(t, c.FollowBuild(deadline(t, 5*time.Minute), x.build, func(seen api.Build) error {
		b = seen
		for _, j := range b.Jobs {
			if j.Status == fsm.Held {
				approve(j.Name, func() (api.Job, error) { return c.Approve(deadline(t, waitTimeout), j.ID) })
			}
			for _, step := range j.Waiting {
				approve(j.Name+"/"+step, func() (api.Job, error) {
					return c.DecideStep(deadline(t, waitTimeout), j.ID, len(j.Attempts), step, true)
				})
			}
		}
		return nil
	}))
	if slices.ContainsFunc(b.Jobs[1:], func(j api.Job) bool { return j.Kind == fsm.KindPlan }) {
		// Later plan jobs run concurrently, so they add their jobs in any order.
		slices.SortFunc(b.Jobs, func(x, y api.Job) int { return strings.Compare(x.Name, y.Name) })
	}
	transcript := statusLine(string(b.Status), b.Reason)
	for _, j := range b.Jobs {
		if j.Kind != fsm.KindRun {
			continue
		}
		transcript += j.Name + ": " + statusLine(string(j.Status), j.Reason)
		for _, a := range j.Attempts {
			transcript += stepOutput(t, c, j, a)
		}
	}
	return transcript
}

func statusLine(status, reason string) string {
	if reason != "" {
		reason = ": " + reason
	}
	return status + reason + "\n"
}

// stepOutput returns the status and output of an attempt's steps. It groups the lines by step, because parallel
// steps interleave them.
func stepOutput(t *testing.T, c *client.Client, j api.Job, a api.Attempt) (transcript string) {
	t.Helper()
	output := make([]string, len(a.Steps))
	must(t, c.FollowLog(deadline(t, waitTimeout), j.ID, a.N, func(e client.LogEvent) error {
		if e.Line != nil && e.Line.Step >= 0 {
			output[e.Line.Step] += "    " + e.Line.Text + "\n"
		}
		return nil
	}))
	for i, s := range a.Steps {
		transcript += "  " + s.Name + ": " + string(s.Status) + "\n" + output[i]
	}
	return transcript
}
