// Package draft is the output of "narwhal import": a typed model of narwhal.yml, the problems of a conversion, and
// the YAML writer.
//
// Invariants: the file that Render returns passes pipeline.Read. A job that has a problem fails in its first step,
// and runs no other. Text from the input is never read as YAML or as a ${…} reference.
//
// Start reading at Pipeline and Render. docs/pipeline.md describes the keys; a zero field is not written.
package draft

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Pipeline is a converted pipeline. Its own problems belong to no job, and block all jobs.
type Pipeline struct {
	Report
	Name        Text
	Inputs      []Input
	Schedules   []Schedule
	Concurrency Concurrency
	Env         Env
	Jobs        []*Job
	// Runnable names the input files that narwhal can run without a conversion.
	Runnable []string
}

// AddJob appends a job. Its name is title, changed to be valid and unique.
func (p *Pipeline) AddJob(title string, at Pos) *Job {
	name := Unique(Slug(title, "job"), func(name string) bool { return name == guardName || p.Job(name) != nil })
	j := &Job{Name: name, Pos: at}
	p.Jobs = append(p.Jobs, j)
	return j
}

// Job returns the job with a name, or nil.
func (p *Pipeline) Job(name string) *Job {
	if i := slices.IndexFunc(p.Jobs, func(j *Job) bool { return j.Name == name }); i >= 0 {
		return p.Jobs[i]
	}
	return nil
}

// Slug returns a valid job name that resembles title, or fallback if title has no letters or digits.
func Slug(title, fallback string) string {
	const limit = 56 // leaves room for a suffix
	words := strings.FieldsFunc(title, func(c rune) bool { return !isAlnum(c) && c != '_' && c != '.' })
	name := strings.TrimLeft(strings.Join(words, "-"), "_.-")
	if rest, ok := strings.CutPrefix(name, "x-"); ok { // narwhal ignores keys that start with x-
		name = "x_" + rest
	}
	if name == "" {
		return fallback
	}
	return name[:min(len(name), limit)]
}

// Unique returns name, with a numeric suffix if it is taken.
func Unique(name string, taken func(string) bool) string {
	unique := name
	for n := 2; taken(unique); n++ {
		unique = name + "-" + strconv.Itoa(n)
	}
	return unique
}

// Job is a job of the output. Create it with Pipeline.AddJob.
type Job struct {
	Report
	Container
	Name           string
	Pos            Pos // where the input defines the job
	Needs          []Need
	When           []Condition // alternatives; empty means on_success
	If             string      // an expression, which must hold too
	Matrix         Matrix
	Parallel       int
	FailFast       bool
	Blocking       bool
	Auxiliary      bool
	AllowFailure   Text // "true" or a reference
	Environment    Text
	EnvironmentURL Text
	Secrets        []string
	Permissions    *Permissions
	IDTokens       []IDToken
	Labels         []Pair
	CPU, Memory    Text
	Timeout        time.Duration
	Retry          Retry
	Clone          Clone
	Concurrency    Concurrency
	Shell          string
	Services       []Service
	Caches         []Cache
	Artifacts      []Artifact
	Steps          []*Step
	Trigger        *Trigger // instead of Steps
	Outputs        []Pair
}

// Permissions limits the job's token for the forge. It is written even if it is empty.
type Permissions struct {
	All    string // "read" or "write", instead of Scopes
	Scopes []Pair
}

// IDToken is a variable that holds an identity token.
type IDToken struct {
	Name      string
	Audiences []Text
}

// AddStep appends a step. Its name is title, changed to be valid and unique. An empty title stays empty.
func (j *Job) AddStep(title string) *Step {
	const limit = 90 // bytes; leaves room for a suffix
	name := oneLine(title)
	name = strings.TrimSpace(strings.ToValidUTF8(name[:min(len(name), limit)], ""))
	if name != "" {
		name = Unique(name, func(name string) bool {
			return name == guardName || slices.ContainsFunc(j.Steps, func(s *Step) bool { return s.Name == name })
		})
	}
	s := &Step{Name: name}
	j.Steps = append(j.Steps, s)
	return s
}

// Container holds the keys that jobs, steps and services share.
type Container struct {
	Image      Text
	Pull       string
	User       Text
	Workdir    Text
	Entrypoint []Text
	Docker     bool
	Privileged bool
	Volumes    []Text
	Devices    []Text
	GPUs       string
	Env        Env
}

// Step has Commands, Run, Uses, a Build, or Plugin set. The writer leaves out a step with none of them, but keeps its
// Comments.
type Step struct {
	Container
	Name         string
	ID           string
	Comments     []string
	Needs        []string // nil means all earlier steps; empty means none
	When         []Condition
	If           string // an expression, which must hold too
	Secrets      []string
	Timeout      time.Duration
	Retry        Retry
	AllowFailure Text // "true" or a reference
	Shell        Text
	Dependencies []Text
	Commands     []Text // shell code; a Ref to a variable becomes ${NAME}, which the shell expands
	Run          string // a script with ${{ … }}, which is written as it is
	Uses         string
	With         []Pair
	Plugin       bool
	Settings     Env
	Build        *Build
}

// Build is an image build.
type Build struct {
	Context, File, Target Text
	Args, Labels          []Pair
	Secrets               []string
	Platforms, Tags       []Text
	Cache                 Text // "true", "false", or empty for the default
	Push                  Text // "true" or a reference
}

// Service is a container that runs beside a job.
type Service struct {
	Container
	Name         string
	Command      Text   // for sh -c
	Args         []Text // instead of Command
	Ports        []string
	ReadyPort    int
	ReadyCommand Text
	ReadyTimeout time.Duration
}

// Pair is an entry of a map.
type Pair struct {
	Name  string
	Value Text
}

// Variable is an entry of env or settings. If Secret is set, it is written as {from_secret: Secret}.
type Variable struct {
	Name   string
	Value  Text
	Secret string
	Typed  bool    // Value is a number or a boolean, which matters in a setting that becomes JSON
	Nested *Nested // instead of Value, in settings
}

// Nested is a list or a map in a plugin's settings. The items of a list have no names.
type Nested struct {
	Map   bool
	Items Env
}

// Env is an ordered list of variables with unique names.
type Env []Variable

// Get returns the variable with a name.
func (e Env) Get(name string) (Variable, bool) {
	if i := slices.IndexFunc(e, func(v Variable) bool { return v.Name == name }); i >= 0 {
		return e[i], true
	}
	return Variable{}, false
}

// Put adds a variable, or replaces the one with the same name.
func (e *Env) Put(v Variable) {
	if i := slices.IndexFunc(*e, func(old Variable) bool { return old.Name == v.Name }); i >= 0 {
		(*e)[i] = v
		return
	}
	*e = append(*e, v)
}

// Set is Put for a value that is not a secret.
func (e *Env) Set(name string, value Text) { e.Put(Variable{Name: name, Value: value}) }

// Need is a dependency of a job.
type Need struct {
	Job         string
	Optional    bool
	NoArtifacts bool
	Artifacts   []Text // names; empty means all
}

// Matrix lists the combinations of a job.
type Matrix struct {
	Axes    []Axis
	Include [][]Pair
	Typed   []string // the keys in which true and false are booleans
	From    Text     // a reference to an output, instead of the other fields
}

// Axis is a key of a matrix.
type Axis struct {
	Name   string
	Values []Text
	From   Text // a reference to an output, instead of Values
}

// Retry is written if Max is above 0.
type Retry struct {
	Max       int
	When      []string
	ExitCodes []int
}

// Clone says how the repository is checked out.
type Clone struct {
	Depth                        int
	Submodules, LFS, Merge, Skip bool
}

// Concurrency is written if Group is set.
type Concurrency struct {
	Group            Text
	Limit            int
	CancelInProgress Text // "true" or a reference
}

// Cache is an entry of a job's cache.
type Cache struct {
	Key                Text
	RestoreKeys, Paths []Text
	Policy             string
}

// Artifact is an entry of a job's artifacts.
type Artifact struct {
	Name                            Text
	Paths, Exclude, JUnit, Coverage []Text
	When                            string
	ExpireIn                        time.Duration
}

// Trigger starts a build of another repository.
type Trigger struct {
	Repo, Ref Text
	Inputs    []Pair
	Wait      bool
}

// Input is a parameter of manual and scheduled builds.
type Input struct {
	Name, Type, Default, Description string
	Required                         bool
	Options                          []string
}

// Schedule starts builds periodically.
type Schedule struct {
	Cron, Timezone, Branch string
	Inputs                 []Pair
}
