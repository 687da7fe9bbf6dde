package api

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Config configures the API of a node. Zero values select the defaults given below.
type Config struct {
	// URL is the base URL for users, such as "http://host:9797". LoginURL uses it.
	URL string
	// Found is true if URL was detected rather than configured. Pages then show the origin of the request instead.
	Found bool
	// Forward makes followers proxy writes to the leader instead of responding with 307.
	Forward bool
	// Version is the version of this binary.
	Version string
	// Jobs describes how this node runs jobs. It is for display only.
	Jobs JobSettings
	// Flags holds this node's flags for the settings that Jobs and PublicRead do not cover, by setting name. It is for
	// display only. Lists are separated by commas, and a secret has an empty value.
	Flags map[string]string
	// WebhookSecretPatterns lists the repository patterns for which this node's flags give a webhook secret. It is for
	// display only.
	WebhookSecretPatterns []string
	// BundleLimit is the maximum size of a pushed bundle in bytes; default 512 MiB.
	BundleLimit int64
	// BlobLimit is the maximum size in bytes of a blob received from another node; default 4 GiB. It is used only if
	// Deps.PeerRoutes is nil.
	BlobLimit int64
	// LogsKept describes log retention, such as ": logs are kept for 30 days". It is appended to the error for a log
	// that no longer exists. It is empty by default.
	LogsKept string
	// HoldWithoutLeader is how long a request waits for an election; default 5s.
	HoldWithoutLeader time.Duration
	// HoldForIndex is how long a read waits for the index that it requests; default 5s.
	HoldForIndex time.Duration
	// HoldForLog is how long a log stream waits for final lines that exist only on an unreachable node; default 10s.
	HoldForLog time.Duration
	// AskWithin is the timeout for lookups on other nodes; default 3s.
	AskWithin time.Duration
	// StreamPing is the interval between keep-alive messages on an idle stream; default 15s.
	StreamPing time.Duration
	// ShellIdle is how long a shell stays open without input; default 30m.
	ShellIdle time.Duration
	// PublicRead lists the repositories that anyone may read without a token. Entries have the syntax of token
	// scopes, and * means all repositories.
	PublicRead []string
	// TrustedProxies lists the proxies whose X-Forwarded-For header is used for per-address rate limits. Writes that
	// come through them are forwarded to the leader, not redirected.
	TrustedProxies []netip.Prefix
	// RateLimit is the number of requests per second allowed for each token, and for each address without a token. 0
	// means no limit.
	RateLimit int
	// Check validates a commit from a client: its names, its sizes and the protocol of its clone URL. The error is
	// shown to the client.
	Check func(fsm.Commit) error
	// Now is the clock for sessions, sign-in codes and deadlines; default time.Now.
	Now func() time.Time
}

// JobSettings holds the settings that determine which jobs run, and how.
type JobSettings struct {
	DefaultImage string `json:"default_image" doc:"Image for jobs that do not specify one"`
	Forks        bool   `json:"build_forks" doc:"True if pull requests from forks are built"`
	ApproveForks bool   `json:"approve_forks,omitempty" doc:"True if each commit of a fork waits for an approval"`

	DefaultCPU    string `json:"default_cpu,omitempty" doc:"CPUs to reserve for jobs that set no CPU limit"`
	DefaultMemory string `json:"default_memory,omitempty" doc:"Memory for jobs that do not request any"`
	PublicRead    string `json:"public_read,omitempty" doc:"true, false, or the patterns of --public-read"`
}

func (c Config) withDefaults() Config {
	if c.BundleLimit == 0 {
		c.BundleLimit = 512 << 20
	}
	if c.BlobLimit == 0 {
		c.BlobLimit = 4 << 30
	}
	if c.HoldWithoutLeader == 0 {
		c.HoldWithoutLeader = 5 * time.Second
	}
	if c.HoldForIndex == 0 {
		c.HoldForIndex = 5 * time.Second
	}
	if c.HoldForLog == 0 {
		c.HoldForLog = 10 * time.Second
	}
	if c.AskWithin == 0 {
		c.AskWithin = 3 * time.Second
	}
	if c.StreamPing == 0 {
		c.StreamPing = 15 * time.Second
	}
	if c.ShellIdle == 0 {
		c.ShellIdle = 30 * time.Minute
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	return c
}

// Validate returns an error if the configuration is invalid.
func (c Config) Validate() error {
	u, err := url.Parse(c.URL)
	switch {
	case err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https"):
		return fmt.Errorf("api config: invalid URL %q: expected one such as http://host:9797", c.URL)
	case c.Check == nil:
		return errors.New("api config: Check is nil")
	case c.RateLimit < 0 || c.BundleLimit < 0 || c.HoldWithoutLeader < 0 || c.HoldForIndex < 0 || c.HoldForLog < 0 ||
		c.AskWithin < 0 || c.StreamPing < 0 || c.ShellIdle < 0:
		return errors.New("api config: limits and timeouts must not be negative")
	}
	return nil
}
