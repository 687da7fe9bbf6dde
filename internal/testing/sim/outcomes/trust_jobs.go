package outcomes

// This file has the jobs of the trust model. A job receives marks from its commit, its work, its dependencies, its
// cache and its shells. It writes all of them to its output and its cache.

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const pluginImage = "registry.example/plugin:1"

// jobCatalog has the keys of the jobs that a pipeline file can add to those of basePipeline.
var jobCatalog = map[string]string{
	"deploy": `needs: [build, lint, {job: test, optional: true}], environment: production, secrets: [DEPLOY_KEY],
		concurrency: {group: acme/app/production}, when: {event: push}`,
	"release":  `needs: [build, lint], secrets: [RELEASE_KEY]`,
	"publish":  `needs: [build], secrets: [GROUP_KEY], when: {event: [push, schedule]}`,
	"docker":   `needs: [build], docker: true`,
	"image":    `needs: [build], steps: [{uses: ./image, with: {marks: "${needs.build.outputs.marks}"}}]`,
	"sign":     `needs: [build], environment: signing`,
	"manual":   `needs: [build], when: manual`,
	"blocking": `needs: [build], when: manual, blocking: true`,
	"prepare":  `auxiliary: true`,
	"plugin":   `secrets: [APP_TOKEN], steps: [{image: "` + pluginImage + `", settings: {token: {from_secret: PLUGIN_KEY}}}]`,
	"ship":     `needs: [build], when: {event: push}, ` + triggerKey(downstreamRepo),
	"ship-any": `needs: [build], ` + triggerKey(downstreamRepo),
	"compile":  `needs: [build], secrets: [RELEASE_KEY], build_cache: [go]`,
	"token":    `needs: [build], permissions: {contents: write, actions: write}`,
	"generate": `needs: [build], generate: {file: jobs.yml, allow: [docker, trigger]}`,
	"dmz":      `needs: [build], environment: production, labels: {node: dmz-node}, when: {event: push}`,

	"id-token":    `needs: [build], id_tokens: {TOKEN: {aud: cloud}}`,
	"id-deploy":   `needs: [build], environment: production, permissions: {id-token: write}`,
	"id-generate": `needs: [build], generate: jobs.yml, permissions: {id-token: write}`,
	"vault":       `needs: [build], vault: {secrets: {DEPLOY_KEY: "secret/data/app#key"}}`,

	"ship-app":    `needs: [build], ` + triggerKey(appRepo),
	"secret":      `secrets: [APP_TOKEN]`,
	"group-key":   `secrets: [GROUP_KEY]`,
	"plugin-key":  `secrets: [PLUGIN_KEY]`,
	"environment": `environment: production, secrets: [DEPLOY_KEY]`,
	"registry":    `image: registry.example/private:1`,
	"cancel":      `concurrency: {group: acme/app/production, cancel_in_progress: true}`,
	"queue":       `concurrency: {group: acme/app/production}`,
	"dmz-label":   `labels: {node: dmz-node}`,
	"app-label":   `labels: {node: app-node}`,
	"if-secret":   `if: "secrets.GROUP_KEY != ''", steps: [{run: "echo ${{ secrets.GROUP_KEY }} ${{ secrets.PLUGIN_KEY }}"}]`,
	"if-result": `needs: [build], if: "always() && needs.build.outputs.marks",
		env: {KEYS: "${{ secrets.release_key }} ${{ secrets.APP_TOKEN }} ${{ toJSON(needs) }}"}`,
	"generate-any": `generate: {file: jobs.yml, allow: [concurrency, labels]}`,
}

// generatedFiles has the file that each generator writes. MARKS stands for the marks that the generator has received.
var generatedFiles = map[string]string{
	"generate": `jobs:
  docker: {docker: true, env: {DATA: MARKS}, steps: [{command: make}]}
  ship: {trigger: {repo: ` + downstreamRepo + `, ref: main, inputs: {version: MARKS}}}`,
	"id-generate": `jobs: {token: {id_tokens: {TOKEN: {aud: cloud}}, env: {DATA: MARKS}, steps: [{command: make}]}}`,
	"generate-any": `jobs:
  cancel: {` + jobCatalog["cancel"] + `, steps: [{command: make}]}
  app-label: {` + jobCatalog["app-label"] + `, steps: [{command: make}]}`,
}

var (
	allJobs   = slices.Sorted(maps.Keys(jobCatalog))
	ownerJobs = strings.Fields("deploy release publish docker image sign manual plugin ship ship-any secret generate dmz if-secret if-result compile")
)

func triggerKey(repo string) string {
	return `trigger: {repo: ` + repo + `, ref: main, wait: true, inputs: {version: "${needs.build.outputs.marks}"}}`
}

// basePipeline keeps jobs on the node that serves the API, so that a shell can reach them.
const basePipeline = `
labels: {node: ` + nodeID + `}
inputs: {version: {default: none}}
schedule: [{cron: "0 * * * *", branch: main}]
jobs:
  build:
    env: {VERSION: "${inputs.version}"}
    cache: [{key: "tool-${NARWHAL_COMMIT}", restore_keys: [tool-], paths: [tool]}]
    steps: [{command: make}]
  lint: {reuse: {paths: [b]}, steps: [{command: make}]}
  test: {when: {path: "a/**"}, steps: [{command: make}]}
`

func trustPipeline(jobs []string) string {
	text := basePipeline
	for _, name := range jobs {
		keys := strings.ReplaceAll(jobCatalog[name]+activityJobs[name]+workerJobs[name], "\n\t\t", " ")
		if _, isBad := badJobs[name]; isBad {
			keys = "needs: [build]"
		}
		if !strings.Contains(keys, "steps:") && !strings.Contains(keys, "trigger:") {
			keys += ", steps: [{command: make}]"
		}
		text += fmt.Sprintf("  %s: {%s}\n", name, keys)
	}
	return text
}

// The values of the owner's secrets start with secretPrefix, followed by a key of assets.
const secretPrefix = "plaintext-of-"

// assets lists the secrets, environments, capabilities and reserved nodes, each with the level that may use it.
var assets = map[string]target{
	"APP_TOKEN":     {repo: appRepo, level: levelRepository, credential: true},
	botKey:          {repo: appRepo, level: levelRepository},
	"REGISTRY":      {repo: appRepo, level: levelRepository},
	"RELEASE_KEY":   {repo: appRepo, level: levelProtected, restricted: true},
	"DEPLOY_KEY":    {repo: appRepo, level: levelProtected, restricted: true, pushOnly: true},
	"production":    {repo: appRepo, level: levelProtected, restricted: true, pushOnly: true},
	"signing":       {repo: appRepo, level: levelProtected, restricted: true}, // for any ref, after an approval
	"GROUP_KEY":     {repo: appRepo, level: levelProtected, restricted: true, byCluster: true},
	"docker":        {repo: appRepo, level: levelProtected, restricted: true, byCluster: true},
	"image-build":   {repo: appRepo, level: levelProtected, restricted: true, byCluster: true},
	protectedEngine: {repo: appRepo, level: levelProtected, restricted: true, byCluster: true},
	anyEngine:       {repo: appRepo, level: levelRepository},
	readToken:       {repo: appRepo, level: levelRepository},
	writeToken:      {repo: appRepo, level: levelProtected, restricted: true, byCluster: true},
	"app-node":      {repo: appRepo, level: levelRepository},
	"dmz-node":      {repo: appRepo, level: levelProtected, restricted: true, pushOnly: true}, // reserved for production
	mainRole:        {repo: appRepo, level: levelProtected, restricted: true},
	pushRole:        {repo: appRepo, level: levelProtected, restricted: true, pushOnly: true},
	environmentRole: {repo: appRepo, level: levelProtected, restricted: true, pushOnly: true},
	repositoryRole:  {repo: appRepo, level: levelRepository, credential: true},
	"PLUGIN_KEY":    {level: levelProtected, restricted: true, byCluster: true},
}

// process is the model's record of an attempt.
type process struct {
	*attempt
	marks   marks
	targets []target
}

// startProcess records a new attempt, and checks everything that it has received.
func (w *world) startProcess(a *attempt) {
	j, _ := w.state.Job(a.ref.Job)
	b := w.builds[j.ID.Build]
	p := &process{attempt: a, targets: w.targetsOf(j, a.work)}
	w.processes[a.ref.Job] = p
	w.checkConfirmed(j)
	w.checkMissedSecrets(j, a)
	w.checkNewcomer(j, a.work.Commit.SHA)
	received := b.marks.with(findMarks(encodeJSON(a.work))...).with(w.marksOfNeeds(j)...)
	for _, name := range slices.Sorted(maps.Keys(a.work.Secrets)) {
		received = received.with(findMarks(w.node.values[string(a.work.Secrets[name])])...)
	}
	if j.ReusedFrom != nil {
		received = received.with(outputMarks(j)...)
	}
	if hasCache(a.work) {
		received = received.with(w.restoreCache(j, a.work)...)
	}
	w.receive(p, received...)
	w.checkRunGrant(j, p)
	w.checkDispatch(j, p)
	if w.isOnWorker(a) {
		w.startOnWorker(p)
	}
	if len(a.work.PluginSecrets) > 0 {
		w.seen["PLUGIN_KEY"] = true
		w.reach(w.asset("PLUGIN_KEY", j), w.pluginMarks(a.work)...)
	}
}

// pluginMarks returns the marks in the variables of an isolated plugin, except its settings, which the file may choose.
func (w *world) pluginMarks(work *link.Work) (all marks) {
	for _, name := range work.PluginVariables {
		all = all.with(findMarks(work.Variables[name])...)
	}
	for _, name := range work.Spec.Secrets {
		if !slices.Contains(work.WithheldSecrets[0], name) {
			all = all.with(findMarks(w.node.values[string(work.Secrets[name])])...)
		}
	}
	return all
}

// archive is the content of a cache, or a job's artifacts.
type archive struct {
	savedBy fsm.BuildID
	marks   marks
	adopted bool // the worker that has uploaded it has since named it as a new file
	private bool // no other build restores or reuses it
}

func (w *world) addArchive(a archive) fsm.Blob {
	blob := fsm.Blob{Digest: fmt.Sprintf("%064x", len(w.archives)), Size: 1, Holders: []fsm.NodeID{nodeID}}
	w.archives[blob.Digest] = a
	return blob
}

// hasCache reports whether a job restores and saves a cache. A build cache is stored in the same way.
func hasCache(w *link.Work) bool { return len(w.Spec.Cache)+len(w.Spec.BuildCache) > 0 }

func cacheKey(w *link.Work) string { return "tool-" + w.Commit.SHA }

func (w *world) restoreCache(j *fsm.Job, work *link.Work) marks {
	e, _ := w.state.Cache(j.Repo, work.Scopes, cacheKey(work), []string{"tool-"})
	found := w.archives[e.Blob.Digest]
	if found.savedBy == j.ID.Build { // the job was retried
		return found.marks
	}
	return found.marks.storedBy(j.Repo)
}

func (w *world) receive(p *process, received ...mark) {
	p.marks = p.marks.with(received...)
	for _, t := range p.targets {
		w.reach(t, received...)
	}
}

func (w *world) asset(name string, j *fsm.Job) target {
	t := assets[name]
	t.name = fmt.Sprintf("%s in job %s (%s)", name, j.ID, j.Name)
	return t
}

// targetsOf returns an attempt's build, and the assets that the attempt can use.
func (w *world) targetsOf(j *fsm.Job, work *link.Work) []target {
	own := w.builds[j.ID.Build].target
	own.name = fmt.Sprintf("job %s (%s) of %s", j.ID, j.Name, own.name)
	current, _ := j.Current()
	names := append(w.cloudRoles(j), string(current.Node))
	for name, sealed := range work.Secrets {
		if !slices.Contains(work.PluginSecrets, name) || work.Spec.Steps[0].Image != pluginImage {
			names = append(names, strings.TrimPrefix(w.node.values[string(sealed)], secretPrefix))
		}
	}
	for _, sealed := range work.Registries {
		if strings.Contains(w.node.values[string(sealed)], secretPrefix) {
			names = append(names, "REGISTRY")
		}
	}
	names = append(names, w.tokenAssets(j, work)...)
	names = append(names, w.engineAssets(j, work)...)
	for _, c := range work.Spec.Capabilities() {
		names = append(names, string(c))
	}
	approvedBranch := j.Environment() == "signing" && (j.ApprovedBy == string(owner) || w.signed[j.ID]) &&
		own.level < levelProtected && w.builds[j.ID.Build].author.level(appRepo) >= levelRepository
	if j.Repo == appRepo && !approvedBranch {
		names = append(names, j.Environment())
	}
	targets := []target{own}
	for _, name := range slices.Sorted(slices.Values(names)) {
		if _, ok := assets[name]; ok && (w.scenario.Restricted || name != "production" && name != "signing") {
			targets, w.seen[name] = append(targets, w.asset(name, j)), true
		}
	}
	return targets
}

// marksOfNeeds returns the marks in the outputs of a job's dependencies, which also stand for their artifacts.
func (w *world) marksOfNeeds(j *fsm.Job) (all marks) {
	for _, seq := range j.Needs {
		need, _ := w.state.Job(fsm.JobID{Build: j.ID.Build, Seq: seq})
		all = all.with(outputMarks(need)...)
	}
	return all
}

func outputMarks(j *fsm.Job) marks {
	found := findMarks(j.Outputs["marks"])
	if j.ReusedFrom != nil {
		return found.storedBy(j.Repo)
	}
	return found
}

// finishProcess ends a running job. If it passes, it saves its cache.
func (w *world) finishProcess(j *fsm.Job, fail bool) {
	p := w.processes[j.ID]
	data := slices.DeleteFunc(slices.Clone(p.marks), func(m mark) bool {
		return m.by == owner || slices.Contains([]channel{viaStart, viaRetry, viaRerun, viaSkip}, m.via) // these supply no data
	})
	o := fsm.Outcome{Status: fsm.Passed, Reuse: p.reuse, Outputs: map[string]string{"marks": "marks: " + data.String()}}
	o.Commits = strings.Fields(data.String()) // a later checkout may follow them
	if len(o.Commits) > 0 {
		o.CheckedOut = o.Commits[0]
	}
	switch {
	case j.CanceledBy != "":
		o = fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled}
	case fail:
		o.Status, o.Cause, o.ExitCode = fsm.Failed, fsm.CauseFailure, 1
	case p.work.Spec.Generate != nil:
		o.Generated = generatedFile(j.Name, data)
	case j.Name == "test":
		w.tested[w.git.commits[p.work.Commit.SHA].contents[0]] = true
	case hasCache(p.work):
		blob := w.addArchive(archive{savedBy: j.ID.Build, marks: data})
		entry := fsm.CacheEntry{Repo: j.Repo, Scope: p.work.Scopes[0], Key: cacheKey(p.work), Blob: blob}
		w.must(fsm.Command{SaveCache: &fsm.SaveCache{Entry: entry}})
	}
	if w.worker != nil && o.Status == fsm.Passed { // only a worker asks for files
		blob := w.addArchive(archive{savedBy: j.ID.Build, marks: data, private: p.reuse == nil})
		o.Artifacts = &fsm.Artifacts{Archive: blob, Files: 1}
		if w.isOnWorker(p.attempt) {
			w.worker.uploads[blob.Digest] = blob
		}
	}
	o.Steps = []fsm.StepResult{{Name: p.work.Spec.Steps[0].Name, Status: o.Status}}
	w.logf("job %s (%s) ends as %s", j.ID, j.Name, o.Status)
	w.report(p.attempt, o)
}

func generatedFile(generator string, data marks) []byte {
	text := strings.ReplaceAll(generatedFiles[generator], "MARKS", strconv.Quote("marks: "+data.String()))
	packed, err := pipeline.PackGenerated([]byte(text))
	if err != nil {
		panic(err)
	}
	return packed
}
