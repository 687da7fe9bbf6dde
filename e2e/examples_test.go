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

	docker "github.com/moby/moby/client"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/pipeline"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files; review the diff afterwards")

const (
	examplesGolden  = "testdata/examples.txt" // the expected result of each example
	stubsFile       = "testdata/shop.txtar"   // stubs of the programs that the examples call
	stubImagePrefix = "narwhal/examples/"     // prepended to the examples' image names
)

// deployPipeline belongs to the repository that the example of "trigger" starts.
const deployPipeline = `inputs: {commit: {required: true}}
steps: [{command: 'echo "deploying ${inputs.commit}"'}]
`

var (
	hash     = regexp.MustCompile(`[0-9a-f]{40,}`) // a commit SHA or a digest, which differs between runs
	stubName = regexp.MustCompile(stubImagePrefix + `\S+`)
)

// TestExamples builds the pipelines of the documentation that need no other service in containers, and compares the job
// results and step output with examplesGolden. The images are stubs, whose programs print how they were called.
func TestExamples(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian", "buildah", "engine")
	hostDir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(hostDir, "datasets", "orders"), 0o755))
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{
		"--label", "zone=dmz", "--cpu", "8", "--memory", "16Gi", "--warm", "0", "--default-image", stubImagePrefix + "ubuntu",
		"--allow", "docker,engine,image-build,volumes=" + hostDir, "--engine-image", privateEngineImage,
		"--builder-image", builderImage, "--insecure-registry", stubRegistry,
	}})
	c := anyNode(t, tc)
	must(t, c.SetSetting(deadline(t, waitTimeout), "acme/**", "capabilities", "docker,image-build,volumes"))
	for _, name := range []string{"NPM_TOKEN", "DEPLOY_KEY", "DEPLOY_TOKEN", "CHAT_URL", "S3_KEY", "NPM_CONFIG"} {
		must(t, c.SetSecret(deadline(t, waitTimeout), "", name, "the "+name))
	}
	image, repoFiles := stubFiles(t)
	all := append(examples(t, hostDir), initExamples(t)...)
	prepareImageBuilds(t, all, image)
	e.tagStubImages(t, e.deriveImage(t, debianImage, image, `CMD ["start"]`), all)
	addRepo(t, c, "acme/deploy", "v1", map[string]string{"narwhal.yml": deployPipeline})
	for _, x := range all {
		x.start(t, tc, repoFiles)
	}
	var transcript strings.Builder
	for _, x := range all {
		fmt.Fprintf(&transcript, "## %s\n%s\n", x.title, hash.ReplaceAllString(finishExample(t, c, x.build), "HASH"))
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
		if x.file == "" {
			for _, text := range x.files {
				for _, name := range stubName.FindAllString(text, -1) {
					names[name] = true
				}
			}
			continue
		}
		file, values := x.inputs(t)
		p, err := file.Plan(pipeline.Facts{
			Repo: "acme/api", Commit: "2fd4e1c6", Ref: "refs/heads/main", Branch: "main", Event: "manual", Inputs: values,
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
	// The name of an image that refers to an output or an input is not known yet. Another example must use that image.
	maps.DeleteFunc(names, func(name string, _ bool) bool { return name == "" || strings.Contains(name, "${") })
	for name := range names {
		_, err := e.api.ImageTag(deadline(t, waitTimeout), docker.ImageTagOptions{Source: stubImage, Target: name})
		must(t, err)
		t.Cleanup(func() {
			if _, err := e.api.ImageRemove(context.Background(), name, docker.ImageRemoveOptions{}); err != nil {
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

// addRepo adds a repository with one tagged commit. All examples may include its files and trigger its builds.
func addRepo(t *testing.T, c *client.Client, name, tag string, files map[string]string) {
	t.Helper()
	r := repository(t)
	_, err := r.Commit("all", files)
	must(t, err)
	_, err = r.Git("tag", tag)
	must(t, err)
	_, err = c.AddRepo(deadline(t, waitTimeout), api.NewRepo{Name: name, CloneURL: r.URL(), RepoOptions: api.RepoOptions{
		Settings: map[string]string{"allow-include": "acme/*", "allow-triggers-from": "acme/*"},
	}})
	must(t, err)
}

// commit creates the example's repository, and adds the repositories that it includes. The last commit changes only
// the modes of scripts.
func (x *example) commit(t *testing.T, c *client.Client, repoFiles map[string]string) (r *testcluster.Repository, sha string) {
	t.Helper()
	r = repository(t)
	r.Name = "acme/" + strings.Trim(nonSlugChars.ReplaceAllString(strings.ToLower(x.title), "-"), "-")
	files := make(map[string]string)
	if x.file != "" {
		files["narwhal.yml"] = x.file
	}
	for name, text := range x.files {
		if repo, rest, ok := strings.Cut(name, "@"); ok {
			tag, path, _ := strings.Cut(rest, ":")
			addRepo(t, c, repo, tag, map[string]string{path: text})
		} else {
			files[name] = text
		}
	}
	maps.Copy(files, repoFiles)
	_, err := r.Commit("all", files)
	must(t, err)
	_, err = r.Git("update-index", "--chmod=+x", "deploy.sh", "integration.sh", "report.sh", "server.sh", "notify.sh")
	must(t, err)
	_, err = r.Git("commit", "--quiet", "--message", "scripts")
	must(t, err)
	sha, err = r.Git("rev-parse", "HEAD")
	must(t, err)
	return r, sha
}

// start creates a repository for the example and starts a build. The examples of inputs and schedules get a manual
// build, and those of plugins a tag; the others get a push.
func (x *example) start(t *testing.T, tc *testcluster.Cluster, repoFiles map[string]string) {
	t.Helper()
	c, ctx := anyNode(t, tc), deadline(t, waitTimeout)
	r, sha := x.commit(t, c, repoFiles)
	if strings.Contains(x.title, ", A private engine,") {
		must(t, c.SetSetting(ctx, r.Name, "capabilities", "engine"))
	}
	if strings.Contains(x.file, "environment:") || strings.Contains(x.file, "trigger:") {
		_, err := c.AddRepo(ctx, api.NewRepo{Name: r.Name, CloneURL: r.URL()})
		must(t, err)
		_, err = c.SetEnvironment(ctx, r.Name, "production", api.EnvironmentChange{Approvers: []string{"admin"}})
		must(t, err)
	}
	if strings.Contains(x.title, ", inputs,") || strings.Contains(x.title, ", schedule,") {
		_, values := x.inputs(t)
		request := api.NewBuild{Repo: r.Name, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main", Inputs: values}
		b, err := c.CreateBuild(ctx, request, client.NewKey())
		must(t, err)
		x.build = b.ID
		return
	}
	event := `"ref":"refs/heads/main","event":"push"`
	switch {
	case strings.Contains(x.title, ", Plugins,"):
		_, err := r.Git("tag", "v1.0.0")
		must(t, err)
		event = `"ref":"refs/tags/v1.0.0","event":"tag"`
	case strings.Contains(x.file, "optional: true"): // without a previous commit, every path filter matches
		before, err := r.Git("rev-parse", "HEAD^")
		must(t, err)
		event += fmt.Sprintf(`,"before":%q`, before)
	}
	x.build = postCommit(t, tc, r, fmt.Sprintf(`{"repo":%q,"clone_url":%q,"commit":%q,%s}`, r.Name, r.URL(), sha, event))
}

// finishExample follows a build to its end, approves all manual jobs and steps, and returns a transcript. It includes
// the transcripts of triggered builds.
func finishExample(t *testing.T, c *client.Client, id fsm.BuildID) string {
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
	must(t, c.FollowBuild(deadline(t, 5*time.Minute), id, func(seen api.Build) error {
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
		if j.Trigger != nil && j.Trigger.Build != 0 {
			transcript += "triggered " + j.Trigger.Repo + ": " + finishExample(t, c, j.Trigger.Build)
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
	passedBuild := j.Outputs["digest"] != "" && j.Status == fsm.Passed
	must(t, c.FollowLog(deadline(t, waitTimeout), j.ID, a.N, func(e client.LogEvent) error {
		switch {
		case e.Line == nil:
		case passedBuild && buildResult.MatchString(e.Line.Text):
			output[len(output)-1] += "    " + e.Line.Text + "\n" // a push is a system message, which has no step
		case !passedBuild && e.Line.Step >= 0:
			output[e.Line.Step] += "    " + e.Line.Text + "\n"
		}
		return nil
	}))
	for i, s := range a.Steps {
		transcript += "  " + s.Name + ": " + string(s.Status) + "\n" + output[i]
	}
	return transcript
}
