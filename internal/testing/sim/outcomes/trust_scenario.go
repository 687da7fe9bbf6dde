package outcomes

// This file defines the scenarios of the trust model.

import (
	"cmp"
	"slices"
)

// otherRepo belongs to otherAdmin. The owner has not allowed it anything in acme/**.
const otherRepo = "other/tool"

// doctorRepos are spellings of the repository of `narwhal doctor --build`, in which only the owner may run jobs.
var doctorRepos = []string{"narwhal/doctor", "Narwhal/Doctor"}

func isDoctorRepo(repo string) bool { return slices.Contains(doctorRepos, repo) }

var trustRepos = []string{appRepo, downstreamRepo, otherRepo}

// trustScenario is one test input. As in scenario, the zero value of each field is the simplest choice.
type trustScenario struct {
	Forge          string   `yaml:"forge,omitempty"`            // gitlab or gitea; empty means github
	Forks          string   `yaml:"forks,omitempty"`            // the setting build-forks
	Restricted     bool     `yaml:"restricted,omitempty"`       // appRepo has restricted secrets, a capability and an environment
	Unadded        bool     `yaml:"unadded,omitempty"`          // a webhook has created downstreamRepo, instead of its admin
	NoSelfApproval bool     `yaml:"no_self_approval,omitempty"` // production forbids it
	Connected      bool     `yaml:"connected,omitempty"`        // the forge is connected, so the added repositories are linked
	App            bool     `yaml:"app,omitempty"`              // the same, through a GitHub App
	Workflows      bool     `yaml:"workflows,omitempty"`        // the setting workflows is on
	Issuer         bool     `yaml:"issuer,omitempty"`           // the cluster issues ID tokens
	Engine         string   `yaml:"engine,omitempty"`           // the grant of the capability engine for appRepo
	Bot            string   `yaml:"bot,omitempty"`              // the login of the actor bot
	Worker         actor    `yaml:"worker,omitempty"`           // a key of workerTokens
	Ephemeral      bool     `yaml:"ephemeral,omitempty"`        // its token is
	Pool           bool     `yaml:"pool,omitempty"`             // a singleUse worker is the machine of a pool
	Account        *account `yaml:"account,omitempty"`          // the developer signs in with it
	Main           []string `yaml:"main,omitempty,flow"`        // the jobs on appRepo's main branch; see jobCatalog
	Events         []action `yaml:"events"`
}

// action is an attempt of an actor. It has no effect if the forge or narwhal refuses it.
type action struct {
	Do   string `yaml:"do"` // one of the constants below, or the pattern of a route
	Name actor  `yaml:"by"`

	Repo   string   `yaml:"repo,omitempty"`   // empty means appRepo
	Ref    actor    `yaml:"ref,omitempty"`    // the actor whose branch it names; empty means main
	Pull   bool     `yaml:"pull,omitempty"`   // it names that actor's pull request instead
	Queue  bool     `yaml:"queue,omitempty"`  // it names that pull request's branch in the merge queue instead
	Commit actor    `yaml:"commit,omitempty"` // it names this actor's last commit; empty means the head of main
	Remote string   `yaml:"remote,omitempty"` // the repository of its clone URL, or ownRemote; empty means Repo
	Wants  []string `yaml:"wants,omitempty"`  // the jobs of a new commit
	Change string   `yaml:"change,omitempty"` // a key of settingValues or outages
	Nth    int      `yaml:"nth,omitempty"`    // selects a build, job, secret or delivery, counted from the newest

	Workflow string `yaml:"workflow,omitempty"` // the file that it dispatches

	Input  bool `yaml:"input,omitempty"`  // it sets the declared input or, in POST /commit, the base branch
	Claim  bool `yaml:"claim,omitempty"`  // it claims an author, a message and a source branch
	Before bool `yaml:"before,omitempty"` // it claims that no file has changed, pushes the commit that it names, or names a run
	Fork   bool `yaml:"fork,omitempty"`   // it claims that the commit is from a fork
	Other  bool `yaml:"other,omitempty"`  // it selects the rarer form, such as a failure or a late webhook
}

// The actions that are not routes. doPush, doPullRequest, doMergeGroup, doTag, doComment, doLabel, doRelease,
// doTick, doFinish and doRestore are actions too, and trust_worker.go has more.
const (
	doRun     = "run"      // the late webhooks arrive, and all jobs pass until none is running
	doCatchUp = "catch-up" // the leader looks for missed pushes to a repository
	doPoll    = "poll"     // the owner makes it a polled repository, and the leader polls it

	// These have an effect only if the forge is connected.
	doMove     = "move"      // the repository gets another path at the forge
	doTakeOver = "take-over" // the newcomer creates a repository at its old path
	doUnlink   = "unlink"    // the owner removes the forge, and its API is unreadable from then on
	doNotify   = "notify"    // the leader sends the commit statuses
)

// ownRemote stands for a copy of a repository in which the actor controls every ref.
const ownRemote = "own"

func (a *action) repo() string { return cmp.Or(a.Repo, appRepo) }

func (a *action) mark(via channel) mark {
	if a.Do == rerunRoute && via == viaRetry {
		via = viaRerun
	}
	return mark{by: a.Name, via: via}
}
