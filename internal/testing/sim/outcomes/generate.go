package outcomes

// This file generates pipelines. Each scenario uses only some features, so that those combine often.

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

type generator struct {
	*rand.Rand
	rates map[string]float64 // of each feature, as a factor of its usual probability
}

func newGenerator(seed uint64) *generator {
	return &generator{rand.New(rand.NewPCG(seed, 0)), make(map[string]float64)}
}

func (g *generator) chance(p float64) bool { return g.Float64() < p }

// use reports whether to use a feature here. A scenario has either none, few or many of its uses.
func (g *generator) use(feature string, p float64) bool {
	rate, ok := g.rates[feature]
	if !ok {
		rate = pick(g, 0, 0, 1, 1, 2.5)
		g.rates[feature] = rate
	}
	return g.chance(p * rate)
}

func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) directory() string { return pick(g, "a", "a", "b", "c") }

// pipelines returns the pipelines of one repository, with up to n jobs.
func (g *generator) pipelines(n int, upstream bool) []pipelineDef {
	all := []pipelineDef{{}}
	if n > 1 && g.use("pipelines", 0.35) {
		all = []pipelineDef{{Name: "p"}, {Name: "q"}}
	}
	var earlier []string
	for i := range all {
		p := &all[i]
		p.Jobs = g.jobs(1+g.IntN(n/len(all)), earlier, jobOptions{triggers: upstream, inputs: true})
		earlier = append(earlier, p.Name+"/*")
		for _, j := range p.Jobs {
			earlier = append(earlier, p.prefix()+j.Name)
		}
		if g.use("top-level when", 0.25) {
			p.When = []condition{g.filter(true)}
		}
		if g.use("top-level group", 0.4) {
			p.Group = g.group()
		}
		if g.use("include", 0.3) {
			p.Included = g.IntN(len(p.Jobs))
		}
	}
	all[g.IntN(len(all))].Schedule = upstream && g.use("schedule", 0.5)
	if upstream {
		g.askForActivities(all)
	}
	return all
}

// jobOptions says what the jobs of a file may use.
type jobOptions struct {
	triggers, inputs bool
	generator        *jobDef // the job that writes the file
}

// jobs returns the jobs of one file. They can need each other and the jobs of other pipelines.
func (g *generator) jobs(n int, others []string, o jobOptions) (jobs []jobDef) {
	for i := range n {
		j := jobDef{Name: "j" + strconv.Itoa(i+1), Extends: g.use("extends", 0.15)}
		for _, earlier := range jobs {
			if g.chance(0.5) {
				j.Needs = append(j.Needs, needDef{earlier.Name, g.use("optional", 0.4)})
			}
		}
		if len(j.Needs) > 0 && g.use("outputs", 0.3) {
			j.Reads = pick(g, j.Needs...).Job
		}
		if others != nil && g.chance(0.5) {
			j.Needs = append(j.Needs, needDef{pick(g, others...), g.use("optional", 0.4)})
		}
		if g.use("optional", 0.05) {
			j.Needs = append(j.Needs, needDef{absent, true})
		}
		g.fillJob(&j, o)
		jobs = append(jobs, j)
	}
	if g.use("file order", 0.3) {
		slices.Reverse(jobs)
	}
	return jobs
}

func (g *generator) fillJob(j *jobDef, o jobOptions) {
	j.When, j.AllowFailure = g.when(j, o), g.use("allow_failure", 0.15)
	j.Blocking, j.Auxiliary = g.use("blocking", 0.15), g.use("auxiliary", 0.1)
	if g.use("if", 0.3) {
		j.If = g.jobIf(j, o)
	}
	g.fillCopies(j)
	if g.use("group", 0.25) {
		j.Group = g.group()
	}
	if g.use("environment", 0.3) {
		j.Environment = pick(g, staging, staging, staging, staging, production, production, legacy, "unknown")
		if o.generator != nil {
			j.Environment = o.generator.Environment
		}
	}
	if o.triggers && j.Parallel == 0 && g.use("trigger", 0.15) {
		j.Trigger, j.Wait = true, g.chance(0.75)
		return
	}
	if g.use("retry", 0.2) {
		j.Retry = pick(g, retryAny, exitTemporary)
	}
	j.FailOnLoss = g.use("on_node_loss", 0.15)
	j.RerunOnLoss = g.use("on_node_loss", 0.15)
	if j.Environment == "" && g.use("reuse", 0.3) {
		j.Reuse = g.directory()
	}
	if o.generator == nil && g.use("generate", 0.15) {
		j.Generate = g.jobs(1+g.IntN(2), nil, jobOptions{triggers: o.triggers, generator: j})
	} else if g.use("step", 0.2) {
		j.Step = []condition{g.filter(o.inputs)}
		j.Step[0].Flag = j.Reads != "" && g.chance(0.3)
	} else if g.use("if", 0.1) {
		j.StepIf = &ifDef{Input: o.inputs, Schedule: !o.inputs}
	}
}

func (g *generator) fillCopies(j *jobDef) {
	switch {
	case j.Reads != "" && g.chance(0.3):
		j.Dynamic = true
	case g.use("matrix", 0.2):
		j.Matrix, j.Adjusted = 2, g.chance(0.2)
	}
	if g.use("parallel", 0.12) {
		j.Parallel = 2
	}
	j.FailFast = (j.Dynamic || j.Matrix+j.Parallel > 0) && g.chance(0.5)
}

func (g *generator) when(j *jobDef, o jobOptions) []condition {
	var c condition
	if g.use("when", 0.35) {
		c = g.filter(o.inputs)
	}
	if g.use("path", 0.35) {
		c.Path = g.directory()
	}
	if len(j.Needs) > 0 && g.use("status", 0.25) {
		c.Status = pick(g, onFailure, always)
	}
	c.Flag, c.Manual = j.Reads != "" && g.chance(0.5), g.use("manual", 0.2)
	switch second := g.filter(o.inputs); {
	case c == condition{}:
		return nil
	case g.use("when list", 0.2):
		if second.Status = c.Status; !c.Manual && len(j.Needs) > 0 { // the other combinations are errors
			second.Status = pick(g, "", onFailure, always)
		}
		return []condition{c, second}
	}
	return []condition{c}
}

// filter returns a condition on the commit.
func (g *generator) filter(inputs bool) condition {
	switch g.IntN(10) {
	case 0, 1, 2:
		return condition{Event: pick(g, doPush, doPush, doPush, doPullRequest, manual, schedule)}
	case 3, 4:
		return condition{Branch: pick(g, "main", "main", "dev")}
	case 5:
		return condition{Tag: g.chance(0.5), Input: inputs && g.chance(0.5)}
	}
	return condition{Path: g.directory()}
}

func (g *generator) group() *groupDef {
	return &groupDef{Name: pick(g, "", "", "2"), PerRef: g.chance(0.5), Two: g.chance(0.15), Cancel: g.use("cancel", 0.5)}
}

// touch returns the directories that a commit changes.
func (g *generator) touch() string {
	return strings.Join(slices.DeleteFunc(strings.Split(directories, ""), func(string) bool { return g.chance(0.6) }), "")
}
