package woodpecker

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// workflow converts one document to one job.
type workflow struct {
	*converter
	source.Reader // records in the job's report
	name          string
	doc           *source.Node
	job           *draft.Job
	modernDrone   bool      // the format of Drone 1.0 and later
	legacy        bool      // the steps are under "pipeline"
	matrix        draft.Env // the matrix variables
	graph         condition.Job
	limited       bool // graph lacks the builds without a required dependency
	dependsOn     []dependency
	volumes       map[string]*volume // Drone's named volumes
	steps         []*step
	services      []string // names in the input
	statuses      []string // the status variables that the current step reads
	readsResults  bool     // a step reads the results of the dependencies
}

// dependency is an entry of depends_on.
type dependency struct {
	at       draft.Pos
	name     string
	optional bool
}

func (c *converter) convert(name, title string, doc *source.Node, matrix draft.Env) *workflow {
	job := c.pipeline.AddJob(title, doc.Pos)
	w := &workflow{
		converter: c, Reader: source.Reader{Report: &job.Report}, name: name, doc: doc, job: job, matrix: matrix,
		modernDrone: doc.Get("kind") != nil, legacy: doc.Get("pipeline") != nil,
	}
	c.workflows = append(c.workflows, w)
	w.defineCommonVariables()
	for _, v := range matrix {
		job.Env.Put(v)
	}
	f := w.Fields(doc)
	f.Take("matrix")
	if w.modernDrone {
		w.droneKeys(f)
	} else {
		w.woodpeckerKeys(f)
	}
	w.workspace(f.Take("workspace"))
	w.concurrency(f.Take("concurrency"))
	w.dependsOn = w.dependencies(f.Take("depends_on"))
	for _, n := range w.containers(f.Take("services")) {
		w.service(n)
	}
	for _, n := range w.containers(f.Take("steps", "pipeline")) {
		w.step(n)
	}
	w.orderSteps()
	w.separateSteps()
	w.shareVolumes()
	w.chooseImage()
	if len(w.steps) > 1 {
		w.Note(doc.Pos,
			"steps with the same image share a container, so files outside the workspace persist between them")
	}
	w.trigger(f)
	if !w.modernDrone {
		w.checkStepDependencies()
	}
	for _, n := range f.Rest() {
		w.otherKey(n)
	}
	return w
}

// otherKey handles a top-level key that is not part of the format. Files use such keys to define anchors.
func (w *workflow) otherKey(n *source.Node) {
	misplaced := slices.Contains([]string{"steps", "pipeline", "when", "trigger", "environment"}, n.Key)
	hidden := strings.HasPrefix(n.Key, "x-") || strings.HasPrefix(n.Key, ".")
	if n.Anchored && !misplaced || n.Key == "variables" || hidden {
		w.Note(n.At(), draft.Quote(n.Key)+" is left out: it only defines YAML anchors, which are expanded")
		return
	}
	w.Unknown(n)
}

func (w *workflow) woodpeckerKeys(f *source.Fields) {
	w.job.Clone = draft.Clone{Submodules: w.system == Woodpecker, LFS: source.UsesLFS(w.repo)}
	for _, n := range w.containers(f.Take("clone")) {
		w.cloneStep(n)
	}
	if w.Bool(f.Take("skip_clone")) {
		w.job.Clone = draft.Clone{Skip: true}
	}
	w.platform(f.Take("platform"))
	w.labels(f.Take("labels"))
	f.Ignore("Woodpecker does not use it", "version", "name", "$schema")
}

func (w *workflow) droneKeys(f *source.Fields) {
	f.Take("kind")
	f.Take("name")
	if n := f.Take("type"); !n.IsNull() && n.Text() != "docker" && n.Text() != "kubernetes" && n.Text() != "vm" {
		w.Problem(n.At(), "a pipeline of type "+draft.Quote(n.Text())+" runs its steps on a host, not in containers",
			`choose an "image", or select a node that has --executor process with "labels"`)
		f.Take("server")
	}
	clone := w.Fields(f.Take("clone"))
	w.job.Clone = draft.Clone{Depth: w.Int(clone.Take("depth")), Merge: true}
	if w.Bool(clone.Take("disable")) {
		w.job.Clone = draft.Clone{Skip: true}
	}
	clone.Ignore("the node clones the repository, with its own settings", "retries", "skip_verify", "trace")
	clone.Close()
	platform := w.Fields(f.Take("platform"))
	w.osAndArch(w.doc.Get("platform").At(), w.text(platform.Take("os")), w.text(platform.Take("arch")))
	platform.Ignore("narwhal selects nodes by architecture only", "variant", "version")
	platform.Close()
	w.labels(f.Take("node"))
	w.labels(f.Take("node_selector"))
	for _, v := range w.environment(f.Take("environment")) {
		w.job.Env.Put(v)
	}
	w.declareVolumes(f.Take("volumes"))
	f.Ignore(`store the registry's credentials with "narwhal registry set"`, "image_pull_secrets")
	f.Ignore("narwhal runs jobs on its own nodes", "pool", "tolerations", "metadata")
	f.Ignore(`set the job's "resources" instead`, "resources")
}

// cloneStep converts the settings of the git plugin.
func (w *workflow) cloneStep(n *source.Node) {
	image, _ := draft.SplitImage(draft.Lit(n.Get("image").Text()))
	if image != "" && image != "plugins/git" && path.Base(image) != "plugin-git" || n.Get("commands") != nil {
		w.Problem(n.At(), "the clone step is not the git plugin", `set "clone: {skip: true}" and clone in a step`)
		return
	}
	f := w.Fields(n)
	f.Take("name")
	f.Take("image")
	f.Take("pull")
	if settings := f.Take("settings"); settings != nil {
		f.Close()
		f = w.Fields(settings)
	}
	if depth := w.Int(f.Take("depth")); !w.Bool(f.Take("tags")) { // only a full checkout has all tags
		w.job.Clone.Depth = depth
	}
	if recursive := f.Take("recursive"); recursive != nil {
		w.job.Clone.Submodules = w.Bool(recursive)
	}
	if lfs := f.Take("lfs"); lfs != nil {
		w.job.Clone.LFS = w.Bool(lfs)
	}
	f.Ignore("the node clones the repository, with its own settings",
		"partial", "skip_verify", "skip-verify", "attempts", "backoff", "use-ssh", "ssh-key", "submodule-partial")
	f.Close()
}

func (w *workflow) labels(n *source.Node) {
	for _, label := range w.Entries(n) {
		switch value := w.text(label); {
		case label.Key == "platform":
			w.platform(label)
		case label.Key == "backend" && value == "local":
			w.Problem(label.At(), "the local backend runs its steps on a host, not in containers",
				`choose an "image", or select a node that has --executor process with "labels"`)
		case label.Key == "backend" || value == "" || value == "*":
			w.Note(label.At(), "the label "+draft.Quote(label.Key)+" is left out: any node can run the job")
		default:
			w.job.Labels = append(w.job.Labels, draft.Pair{Name: label.Key, Value: value})
		}
	}
}

// platform converts a value such as linux/arm64.
func (w *workflow) platform(n *source.Node) {
	value, isLiteral := w.text(n).Literal()
	if !isLiteral {
		w.Problem(n.At(), "the platform is not a constant", `write "labels: {arch: …}"`)
		return
	}
	os, arch, _ := strings.Cut(value, "/")
	arch, _, _ = strings.Cut(arch, "/")
	w.osAndArch(n.At(), draft.Lit(os), draft.Lit(arch))
}

func (w *workflow) osAndArch(at draft.Pos, os, arch draft.Text) {
	if os != "" && os != "linux" {
		w.Problem(at, "narwhal's nodes do not run "+draft.Quote(os.String()),
			"cross-compile on Linux, or remove the job")
	}
	if arch != "" {
		w.job.Labels = append(w.job.Labels, draft.Pair{Name: "arch", Value: arch})
	}
}

func (w *workflow) concurrency(n *source.Node) {
	limit, group := n, draft.Lit(w.name)
	if n.Is(source.Map) {
		f := w.Fields(n)
		if limit = f.Take("limit"); n.Get("group") != nil {
			group = w.text(f.Take("group"))
		}
		f.Close()
	}
	if count := w.Int(limit); count > 0 {
		w.job.Concurrency = draft.Concurrency{Group: draft.Ref("NARWHAL_REPO") + "/" + group, Limit: count}
	}
}

func (w *workflow) dependencies(n *source.Node) []dependency {
	var all []dependency
	for _, item := range n.Flat() {
		d, name := dependency{at: item.Pos}, item
		if item.Is(source.Map) {
			f := w.Fields(item)
			name, d.optional = f.Take("name"), w.Bool(f.Take("optional"))
			f.Close()
		}
		d.name = w.substitutions.unmask(w.String(name))
		all = append(all, d)
	}
	return all
}

// containers returns the entries of a list or a map of steps or services.
func (w *workflow) containers(n *source.Node) []*source.Node {
	if n.Is(source.List) {
		return n.Flat()
	}
	return w.Entries(n)
}

// chooseImage gives the job the image of its first step with commands, so that it needs no other container. An
// image that depends on the build is not chosen, because it may exist only in the builds that run its step.
func (w *workflow) chooseImage() {
	dependsOnBuild := func(ref string) bool { return !strings.HasPrefix(ref, "matrix.") }
	for _, s := range w.job.Steps {
		if len(s.Commands) > 0 && w.job.Image == "" && !slices.ContainsFunc(s.Image.Refs(), dependsOnBuild) {
			w.job.Image = s.Image
		}
		if len(s.Commands) > 0 && s.Image == w.job.Image && s.Pull == "" {
			s.Image = ""
		}
	}
}
