package fsm

import (
	"cmp"
	"iter"
	"net/url"
	"strings"
	"time"
)

// NotificationTarget is an external receiver of build statuses: a forge, which shows them as commit statuses, or an
// outgoing webhook.
type NotificationTarget struct {
	Name string     `json:"name"` // from ForgeTargetName or WebhookTargetName
	Kind TargetKind `json:"kind"`
	URL  string     `json:"url"` // the forge's API URL or the webhook's endpoint
	// Sealed is the encrypted forge token or webhook signing key. It is bound to the name that SealedFor returns.
	Sealed []byte `json:"sealed"`
	// Connection is set for a forge that `narwhal forge connect` added.
	Connection *ForgeConnection `json:"connection,omitempty" since:"8"`
	// Repos limits a webhook to the repositories that match this pattern; see MatchRepo.
	Repos string `json:"repos,omitempty"`
	// On limits a webhook to builds that reach one of these statuses.
	On []Status `json:"on,omitempty"`
	// OnChange limits a webhook to builds whose result differs from the previous result of their ref.
	OnChange bool `json:"on_change,omitempty" since:"8"`
	// Format makes a webhook send chat messages instead of signed events. Sealed then holds the access token for
	// Matrix, or the complete URL for the other services, and URL has no path.
	Format ChatFormat `json:"format,omitempty" since:"8"`
	// Room is the ID of the Matrix room.
	Room string `json:"room,omitempty" since:"8"`
	// JobStatuses makes a forge get a commit status for each job. For an existing forge, only SetJobStatuses
	// changes it.
	JobStatuses bool `json:"job_statuses,omitempty" since:"8"`

	By string    `json:"by"`
	At time.Time `json:"at"` // set by Apply, like all fields below

	Waiting int    `json:"waiting,omitempty"` // number of pending notifications
	Dropped uint64 `json:"dropped,omitempty"` // notifications dropped because they were too many or too old
	// Fails counts consecutive failed deliveries. Failed notifications are not retried before RestUntil. Spared is
	// true if the target asked for a delay (Retry-After); then nothing at all is sent before RestUntil.
	Fails     int             `json:"fails,omitempty"`
	RestUntil time.Time       `json:"rest_until,omitzero"`
	Spared    bool            `json:"spared,omitempty"`
	Last      *DeliveryResult `json:"last,omitempty"` // result of the latest delivery attempt
	// RateLimitedAt is when GitHub last asked for a delay. The pending statuses of jobs are not sent for a while then.
	RateLimitedAt time.Time `json:"rate_limited_at,omitzero" since:"11"`
	// FailingSince is the time of the first of a forge's consecutive failed deliveries.
	FailingSince time.Time `json:"failing_since,omitzero" since:"12"`
	// RateLimits holds the recent rate limits of a GitHub App, by Installation. They change none of the fields above
	// except Last.
	RateLimits map[string]rateLimit `json:"rate_limits,omitempty" since:"12"`
	// Results holds the latest result of each ref if OnChange is set, least recently updated first.
	Results []*RefResult `json:"results,omitempty" since:"8"`
	// JobTokens holds the tokens that a GitHub App has issued for jobs and has not revoked yet, oldest first.
	JobTokens []*JobToken `json:"job_tokens,omitempty" since:"11"`
}

// TargetKind is the protocol of a notification target.
type TargetKind string

// The target kinds. Forgejo uses KindGitea.
const (
	KindGitHub  TargetKind = "github"
	KindGitLab  TargetKind = "gitlab"
	KindGitea   TargetKind = "gitea"
	KindWebhook TargetKind = "webhook"
)

// ChatFormat is the chat service for which a webhook formats its messages.
type ChatFormat string

// The chat formats.
const (
	FormatSlack   ChatFormat = "slack"
	FormatDiscord ChatFormat = "discord"
	FormatMatrix  ChatFormat = "matrix"
	FormatTeams   ChatFormat = "teams"
)

// SecretURL reports whether the service's webhook URL is its only credential.
func (f ChatFormat) SecretURL() bool {
	return f == FormatSlack || f == FormatDiscord || f == FormatTeams
}

// ForgeTargetName returns the target name of the forge for all repositories under an address, such as "github.com"
// or "git.example.com/acme".
func ForgeTargetName(address string) string { return "forge/" + strings.ToLower(address) }

// WebhookTargetName returns the target name of a webhook.
func WebhookTargetName(name string) string { return "webhook/" + name }

// Short returns the name without its "forge/" or "webhook/" prefix, as users type it.
func (t *NotificationTarget) Short() string {
	_, name, _ := strings.Cut(t.Name, "/")
	return name
}

// SealedFor returns the name that Sealed is bound to. It includes the URL, so that a token can never be sent to a
// different URL.
func (t *NotificationTarget) SealedFor() string { return t.Name + " " + t.URL }

// DeliveryResult is the result of one attempt to deliver a notification.
type DeliveryResult struct {
	At    time.Time      `json:"at"` // set by Apply
	Build BuildID        `json:"build,omitempty"`
	Fate  DeliveryStatus `json:"fate"`
	Code  int            `json:"code,omitempty"` // HTTP status; 0 if there was no response
	Text  string         `json:"text,omitempty"` // why the delivery failed
	// Spare is the delay that the target requested, as with Retry-After.
	Spare time.Duration `json:"spare,omitempty"`
}

// DeliveryStatus classifies a DeliveryResult.
type DeliveryStatus string

// The delivery statuses.
const (
	Delivered      DeliveryStatus = "taken"
	DeliveryFailed DeliveryStatus = "failed"  // temporary failure; the delivery is retried
	Rejected       DeliveryStatus = "refused" // permanent failure; retried only after the target is reconfigured
)

// Notification is a build status that has not been delivered to a target yet.
type Notification struct {
	Seq     uint64    `json:"seq"` // increasing ID, the same for all retries
	To      string    `json:"to"`  // the target's name
	At      time.Time `json:"at"`
	Build   *Build    `json:"build"` // the build as it was at that time
	Tries   int       `json:"tries,omitempty"`
	Refused bool      `json:"refused,omitempty"`
	// Ref is set if the forge keeps a separate status for each ref, as GitLab does; see statusRef.
	Ref string `json:"ref,omitempty"`
	// Previous is the ref's result before this build, if the webhook has OnChange and the result is known.
	Previous Status `json:"previous,omitempty"`
	// Job is set for the commit status of a job. Build then has only its ID, Commit and Status.
	Job *JobStatus `json:"job,omitempty"`
	// Comment is true if the notification updates the comment on the build's pull request, and sets no status.
	Comment bool `json:"comment,omitempty"`
}

// StatusSlot identifies the commit status that the notification sets on a forge. A forge shows only the newest
// status in each slot.
func (n *Notification) StatusSlot() string {
	c := &n.Build.Commit
	if n.Comment {
		return string(nameKey(c.Address(), c.Ref))
	}
	if n.Job != nil && n.Job.Workflow != "" { // the name includes the event if the forge tells them apart
		return string(nameKey(c.Address(), c.SHA, "", n.Ref, strings.ToLower(n.Job.Name)))
	}
	slot := string(nameKey(c.Address(), c.SHA, string(c.StatusEvent()))) + n.Ref
	if n.Job != nil {
		slot += "\x00" + n.Job.Name
	}
	return slot
}

const (
	maxTargets = 100
	// maxNotifications limits the pending notifications of one target. Above it, the oldest are dropped, and job
	// statuses before all others.
	maxNotifications = 5_000
	// maxNotificationAge is the age at which an undelivered webhook notification is dropped. Notifications to a
	// forge never expire, because its commit status would stay wrong.
	maxNotificationAge = 24 * time.Hour
	// firstNotifyBackoff is the delay after a target's first failure. It doubles with each further failure.
	firstNotifyBackoff = time.Second
	// MaxBackoff is the longest delay between deliveries to a failing target, unless the target requests more.
	MaxBackoff = 2 * time.Minute
	// MaxRetryAfter is the longest delay that a target can request.
	MaxRetryAfter = time.Hour
)

// Address returns the host and path of the commit's repository, such as "github.com/acme/api". It returns "" if
// CloneURL has no host.
func (c Commit) Address() string {
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return ""
	}
	host := u.Host
	if u.Scheme == "ssh" { // the SSH port differs from the forge's web port
		host = u.Hostname()
	}
	return strings.ToLower(host + "/" + strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git"))
}

// NotificationTargets yields all targets ordered by name, which puts forges first.
func (s *State) NotificationTargets() iter.Seq[*NotificationTarget] { return values(s.targets) }

// NotificationTarget looks up a target by its name.
func (s *State) NotificationTarget(name string) (*NotificationTarget, bool) {
	return s.targets.Get([]byte(name))
}

// ForgeOf returns the forge that receives the statuses of a commit.
func (s *State) ForgeOf(c Commit) (*NotificationTarget, bool) { return begin(s, s.index).forgeOf(&c) }

// PublicURL returns the start of every link to a build of c, without a trailing slash. That is the public URL of c's
// forge if it is connected, and otherwise that of the first connected forge that has one. The default is nodeURL.
func (s *State) PublicURL(c Commit, nodeURL string) string {
	nodeURL = strings.TrimRight(nodeURL, "/")
	if forge, ok := s.ForgeOf(c); ok && forge.Connection != nil {
		return cmp.Or(forge.Connection.PublicURL, nodeURL)
	}
	for target := range s.NotificationTargets() {
		if target.Connection != nil && target.Connection.PublicURL != "" {
			return target.Connection.PublicURL
		}
	}
	return nodeURL
}

// Notifications yields a target's pending notifications, oldest first.
func (s *State) Notifications(to string) iter.Seq[*Notification] {
	return func(yield func(*Notification) bool) {
		it := s.notifications.Root().Iterator()
		it.SeekPrefix(nameKey(to, ""))
		for _, n, ok := it.Next(); ok && yield(n); _, n, ok = it.Next() {
		}
	}
}

// SameNotifications reports whether the targets and their pending notifications are unchanged between the two
// states.
func (s *State) SameNotifications(other *State) bool {
	return s.notifications.Root() == other.notifications.Root() && s.targets.Root() == other.targets.Root()
}
