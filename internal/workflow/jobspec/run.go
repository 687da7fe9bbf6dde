package jobspec

// MaxPushChain limits a chain of builds of which each was pushed with the token of a job of the previous one.
const MaxPushChain = 3

// DispatchActor is github.actor in a run that a step has started, as on GitHub.
const DispatchActor = "github-actions[bot]"

// Run holds the facts of the github context that are not in the build's commit.
type Run struct {
	ID      uint64 `json:"id,omitempty"`      // the build, or the first one that it retries
	Attempt int    `json:"attempt,omitempty"` // 1, plus the number of retries of the job's run or that build
	// Actor is the user who started build ID, and TriggeringActor the one who started this retry. Each may be empty.
	Actor           string `json:"actor,omitempty"`
	TriggeringActor string `json:"triggering_actor,omitempty"`
	Protected       bool   `json:"protected,omitempty"` // the ref is one of the repository's protected refs
	// BaseSHA is the base of a pull request that `narwhal run` simulates, or empty.
	BaseSHA string `json:"base_sha,omitempty"`

	// These fields locate the repository on its forge. Each is empty if it is not known.
	Forge        string `json:"forge,omitempty"` // github, gitea or gitlab
	ServerURL    string `json:"server_url,omitempty"`
	APIURL       string `json:"api_url,omitempty"`
	Repository   string `json:"repository,omitempty"` // its path below ServerURL
	RepositoryID string `json:"repository_id,omitempty"`
	// IsFork and Private are those of fsm.Repo.
	IsFork  string `json:"fork,omitempty"`
	Private string `json:"private,omitempty"`

	// Loops is true for the plan job of a push that continues too long a chain of builds; see MaxPushChain.
	Loops bool `json:"loops,omitempty"`
	// SentByApp is true if a job's token has caused the event.
	SentByApp bool `json:"sent_by_app,omitempty"`
	// Doubt, if set, says why a job's token may have caused the event. The plan then fails if it starts a workflow. With
	// DoubtIfDeploys, the jobs that can publish await approval instead.
	Doubt          string `json:"doubt,omitempty"`
	DoubtIfDeploys bool   `json:"doubt_if_deploys,omitempty"`
	// DoubtedJobs has the Spec.Path of the jobs that may have caused the event. They await approval too.
	DoubtedJobs []string `json:"doubted_jobs,omitempty"`
	// Repeats means that the event is like the previous one, which was also in doubt. The plan then fails if it starts any
	// workflow, unless the commit amends that one.
	Repeats bool `json:"repeats,omitempty"`
	// DoubtedAuthor, if set, limits Doubt to a commit with that author or committer.
	DoubtedAuthor string `json:"doubted_author,omitempty"`
	// JobCommits is set if SentByApp is, and the push had no webhook. It has the commits that jobs have created, and JobBase
	// the one that they were built for. SentByApp does not apply if the ref has got any other commit.
	JobCommits []string `json:"job_commits,omitempty"`
	JobBase    string   `json:"job_base,omitempty"`
	// FromBot is true if the build gets only the secrets that are allowed for a bot.
	FromBot bool `json:"from_bot,omitempty"`
}
