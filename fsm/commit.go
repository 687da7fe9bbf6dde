package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// Event names what brought a commit here.
type Event string

// The events.
const (
	EventPush        Event = "push"
	EventTag         Event = "tag"
	EventPullRequest Event = "pull_request"
	EventManual      Event = "manual"   // API or `narwhal push`
	EventSchedule    Event = "schedule" // the clock
)

// Commit is what arrived: a repository at a SHA, and the event that told of it.
type Commit struct {
	Repo     string `json:"repo"`      // the repository's name, such as "acme/api"
	CloneURL string `json:"clone_url"` // where git fetches it from
	SHA      string `json:"sha"`       // 40 or 64 hexadecimal digits
	Ref      string `json:"ref"`       // such as "refs/heads/main"
	Event    Event  `json:"event"`
	Message  string `json:"message,omitempty"` // its first line
	Author   string `json:"author,omitempty"`
	Forge    string `json:"forge,omitempty"` // the kind of forge that told of it, such as "github"; empty where none did

	PullRequest int    `json:"pull_request,omitempty"` // its number, 0 where there is none
	Fork        bool   `json:"fork,omitempty"`         // the commit comes from another repository than Repo
	Base        string `json:"base,omitempty"`         // the branch that a pull request is for
	Before      string `json:"before,omitempty"`       // the SHA that what changed is counted from; empty where it is not known

	// ReceivedAt is when the webhook came that told of it; zero where none did.
	ReceivedAt time.Time `json:"received_at,omitzero" since:"4" optional:"true"`

	// Previous is the SHA that Ref pointed to before this push, according to the forge. It is
	// all zeros if the push created the ref, and empty if the forge does not send it.
	Previous string `json:"previous,omitempty" since:"6" optional:"true"`
	// Delivery is the forge's ID of the webhook delivery, if it sent one.
	Delivery string `json:"delivery,omitempty" since:"6" optional:"true"`
	// Reopened is true if the event reopened the pull request.
	Reopened bool `json:"reopened,omitempty" since:"6" optional:"true"`
	// Unverified is true if an API request named Ref, and not a forge's webhook. The plan job
	// then checks that the commit is on that ref of the remote.
	Unverified bool `json:"unverified,omitempty" since:"6" optional:"true"`

	// Bundle and Holders are set for what `narwhal push` brought: the SHA-256 of
	// a git bundle, and the nodes that hold it. CloneURL is empty then.
	Bundle  string   `json:"bundle,omitempty"`
	Holders []NodeID `json:"holders,omitempty"`
}

// Branch is the branch that was pushed, or empty.
func (c Commit) Branch() string { return cutRef(c.Ref, "refs/heads/") }

// Tag is the tag that was pushed, or empty.
func (c Commit) Tag() string { return cutRef(c.Ref, "refs/tags/") }

// Untold reports whether nobody has said what a push's commit says of itself: it was
// found by a look at its remote, or told of by a script.
func (c Commit) LacksMetadata() bool {
	return (c.Event == EventPush || c.Event == EventTag) && c.Message == "" && c.Author == ""
}

func cutRef(ref, prefix string) string {
	if name, ok := strings.CutPrefix(ref, prefix); ok {
		return name
	}
	return ""
}

// Key identifies a commit on a ref. A redelivery has the same key, and so does a later push that
// returns the ref to the same commit.
func (c Commit) Key() string {
	return digest(c.Repo, c.SHA, string(c.Event), c.Ref)
}

func digest(parts ...string) string {
	h := sha256.New()
	for _, part := range parts {
		h.Write([]byte(part))
		h.Write([]byte{0})
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// Build is a commit's run.
type Build struct {
	ID      BuildID `json:"id"`
	Key     string  `json:"key"` // Commit.Key() for a push, otherwise unique
	Commit  Commit  `json:"commit"`
	Status  Status  `json:"status"`
	Cause   Cause   `json:"cause,omitempty"`
	Message string  `json:"message,omitempty"` // why it did not pass, in words
	Jobs    uint32  `json:"jobs"`              // how many jobs it has, its plan included
	Open    uint32  `json:"open"`              // how many of them have not ended
	RetryOf BuildID `json:"retry_of,omitempty"`
	// Inputs are what it was started with by hand, or by a schedule.
	Inputs map[string]string `json:"inputs,omitempty"`

	// By is who started it by hand; empty where that was told by none.
	By         string `json:"by,omitempty"`
	CanceledBy string `json:"canceled_by,omitempty"`
	// ReplacedBy is set where that was a newer build of its concurrency group.
	ReplacedBy BuildID `json:"replaced_by,omitempty"`
	// Unscheduled says that its plan brings no schedules: its branch was deleted since,
	// or the clock was told to leave it alone.
	Unscheduled bool `json:"unscheduled,omitempty"`
	// Entered are the concurrency groups of which it has taken a place as a whole.
	Entered []string `json:"entered,omitempty"`
	// Verdict is for the commit's status at a forge, where that is not Status: what came of
	// all jobs but those that a person has not let run, or not yet.
	Verdict Status `json:"verdict,omitempty"`
	// Warnings are the lint warnings of its pipeline file.
	Warnings pipeline.Errors `json:"warnings,omitempty"`

	// RefState says how Commit relates to its ref.
	RefState RefState `json:"ref_state,omitempty"`
	// OutOfOrder is true if the push did not continue the recorded chain of SHAs of its ref.
	OutOfOrder bool `json:"out_of_order,omitempty"`
	// Missed is true if the push was found on the remote and no webhook had reported it.
	Missed bool `json:"missed,omitempty"`
	// Unreported is true while the forge must not get a status. A webhook's build is unreported until
	// it is planned, and remains so if it is skipped, is superseded or has no pipeline file.
	Unreported bool `json:"unreported,omitempty"`

	CreatedAt time.Time `json:"created_at"`
	StartedAt time.Time `json:"started_at,omitzero"` // its plan was placed
	EndedAt   time.Time `json:"ended_at,omitzero"`
}
